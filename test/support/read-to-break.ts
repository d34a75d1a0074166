import { expect } from 'chai';

/** Reads a streamed response as far as it goes. */
export async function readToEnd(
  response: Response,
): Promise<{ readonly text: string; readonly isComplete: boolean }> {
  const chunks: Uint8Array[] = [];
  let isComplete = true;
  try {
    for await (const chunk of response.body ?? []) chunks.push(chunk as Uint8Array);
  } catch (error) {
    expect(String(error)).to.include('terminated');
    isComplete = false;
  }
  return { text: Buffer.concat(chunks).toString(), isComplete };
}

/** Returns true if a stream's last line names a failure. The node then breaks the connection on purpose. */
export function endsWithFailure(text: string): boolean {
  return /"code":"[^\n]*\n$/.test(text.slice(text.lastIndexOf('\n', text.length - 2) + 1));
}

/** Works like `response.text()`, and also takes a stream that is broken off after the line with its failure. */
export async function textWithFailure(response: Response): Promise<string> {
  const { text, isComplete } = await readToEnd(response);
  if (!isComplete && !endsWithFailure(text)) throw new Error('the response broke off without a cause');
  return text;
}

/** Returns the text of a response that has to break off, as after a failure behind the status 200. */
export async function readToBreak(response: Response): Promise<string> {
  const { text, isComplete } = await readToEnd(response);
  expect(isComplete, `the response is complete: ${text}`).to.equal(false);
  return text;
}
