/**
 * The entry point of the web console, which runs in a browser. The console sends every request through the
 * client library.
 */
import { Access, type ShownStatus } from './access.ts';
import { formatAddress, parseAddress } from './address.ts';
import { ChangeList } from './change-list.ts';
import { ClusterView } from './cluster-view.ts';
import { GatewaysView } from './gateways-view.ts';
import { HistoryView } from './history-view.ts';
import { KeyList } from './key-list.ts';
import { byId } from './page.ts';
import { ignoreRepeatedClicks } from './question.ts';
import { QueuesView } from './queues-view.ts';
import { RedisSites } from './redis-sites.ts';
import { SignIn } from './sign-in.ts';
import { SizesView } from './sizes-view.ts';
import { StaleNotices } from './stale-notices.ts';
import { TrafficView } from './traffic-view.ts';
import { UndoView } from './undo-view.ts';
import { UsageView } from './usage-view.ts';
import { ValueEditor } from './value-editor.ts';

const STATUS_INTERVAL_MS = 2_000;

const signIn = new SignIn();
const access = new Access(signIn);
const notices = new StaleNotices();
const sites = new RedisSites();
const cluster = new ClusterView(access);
const usage = new UsageView(access);
const editor: ValueEditor = new ValueEditor(access, {
  onWritten: () => void keys.refresh(),
  onKey(key) {
    keys.mark(key);
    // An address that the editor has yet to follow must stay, or the browser's history would lose a step.
    if (!editor.isUnderWay) writeAddress('pushState');
  },
});
const keys: KeyList = new KeyList(access, sites, {
  onOpen: (key) => void editor.open(key),
  // The Back button would be useless if each keystroke made a step in the browser's history.
  onPrefix: (cause) => writeAddress(cause === 'typed' ? 'replaceState' : 'pushState'),
});
const changes = new ChangeList(access, (key) => void editor.open(key));
const gateways = new GatewaysView(access, sites);
const queues = new QueuesView(access, sites, (key) => void editor.open(key));
const keyHistory = new HistoryView(access, (key) =>
  showWrites(key === editor.key ? 'The old value is back.' : undefined),
);
const undo = new UndoView(access, sites, showWrites);
const sizes = new SizesView(access);
const traffic = new TrafficView(access);

byId('button', 'show-history').addEventListener('click', () => keyHistory.open(editor.key!));
byId('button', 'show-undo').addEventListener('click', () => void undo.open(keys.prefix, keys.isTyped));
byId('button', 'show-sizes').addEventListener(
  'click',
  () => void keys.scope().then((scope) => sizes.open(scope)),
);
byId('button', 'show-traffic').addEventListener('click', () => void traffic.open());
byId('button', 'new').addEventListener('click', () => void editor.create(keys.prefix));
byId('button', 'watch').addEventListener('click', () => void changes.toggle(keys.scope()));
ignoreRepeatedClicks();
// The event `hashchange` comes later than this one, and a key that loads in between would overwrite the address.
addEventListener('popstate', followAddress);
setInterval(() => {
  if (!document.hidden && !access.isRefused) void poll();
}, STATUS_INTERVAL_MS);
void start();

/**
 * Fills the page. The status and the gateways come first, because they say which prefixes the
 * token may read, and which hold Redis keys.
 */
async function start(): Promise<void> {
  const status = await refreshStatus();
  if (status !== undefined) await gateways.refresh();
  if (access.isRefused) return;
  if (status !== undefined) usage.show(status);
  followAddress();
  void queues.refresh();
}

async function poll(): Promise<void> {
  const wasStale = access.isStale;
  const status = await refreshStatus();
  editor.showDeadline();
  usage.showAge();
  traffic.follow();
  if (status === undefined) return;
  usage.show(status);
  if (access.isStale !== wasStale) showWrites();
  keys.follow(status.positions.visible);
  if (keys.mayRead) await Promise.all([gateways.refresh(), queues.refresh()]);
}

async function refreshStatus(): Promise<ShownStatus | undefined> {
  const status = await cluster.refresh();
  if (status !== undefined) notices.show(access.isStale ? 'stale' : 'current');
  else if (!access.isRefused) notices.show('silent');
  return status;
}

function showWrites(success?: string): void {
  void keys.refresh();
  void editor.refresh(success);
}

function followAddress(): void {
  signIn.claimAddress();
  const { prefix, key } = parseAddress(location.hash);
  void keys.goTo(prefix);
  void editor.goTo(key);
}

function writeAddress(method: 'pushState' | 'replaceState'): void {
  const fragment = formatAddress({ prefix: keys.prefix, key: editor.key });
  if (fragment === formatAddress(parseAddress(location.hash))) return;
  history[method](null, '', fragment);
  signIn.claimAddress();
}
