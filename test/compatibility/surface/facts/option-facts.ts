import type * as Options from '../../../../lib/config/schema.ts';
import type { Checkout } from '../checkout.ts';

/** Describes the options of a node. Their flags are among the facts of `shiplog serve`. */
export async function optionFacts(checkout: Checkout): Promise<string[]> {
  const schema = await checkout.import<typeof Options>(
    'lib/config/schema.ts',
    'lib/daemon/config/schema.ts',
    'lib/server/config/schema.ts',
  );
  return schema.OPTION_NAMES.flatMap((name) => {
    const subject = `option ${name}`;
    const { fallback } = schema.OPTIONS[name];
    const facts = [subject, `${subject} from ${schema.variableOf(name)}`];
    if (fallback !== undefined) facts.push(`${subject} defaults to ${JSON.stringify(fallback)}`);
    if (schema.isLive(name)) facts.push(`${subject} changes without a restart`);
    return facts;
  });
}
