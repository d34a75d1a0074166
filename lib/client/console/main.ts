/**
 * The entry point of the web console, which runs in a browser. The console uses only the node's public HTTP
 * routes, and sends every request through the client library.
 */
import { Access } from './access.ts';
import { ChangeList } from './change-list.ts';
import { ClusterView } from './cluster-view.ts';
import { KeyList } from './key-list.ts';
import { byId } from './page.ts';
import { ValueEditor } from './value-editor.ts';

const STATUS_INTERVAL_MS = 2_000;

const access = new Access(refresh);
const cluster = new ClusterView(access);
const editor = new ValueEditor(access, () => void keys.refresh());
const keys: KeyList = new KeyList(access, (key) => void editor.open(key));
const changes = new ChangeList(access, (key) => void editor.open(key));

byId('button', 'new').addEventListener('click', () => void editor.create(keys.prefix));
byId('button', 'watch').addEventListener('click', () => void changes.toggle(keys.prefix));
setInterval(() => {
  if (!document.hidden && !access.isRefused) void cluster.refresh();
}, STATUS_INTERVAL_MS);
refresh();

function refresh(): void {
  void cluster.refresh();
  void keys.refresh();
}
