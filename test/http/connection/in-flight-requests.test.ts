import { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { expect } from 'chai';

import { InFlightRequests } from '../../../lib/http/connection/in-flight-requests.ts';

describe('requests in flight', () => {
  it('are found by their connection, in their order, until they are answered', () => {
    const requests = new InFlightRequests();
    const [socket, other] = [new Socket(), new Socket()];
    const [first, second, third] = [socket, other, socket].map(
      (each) => new ServerResponse(new IncomingMessage(each)),
    ) as [ServerResponse, ServerResponse, ServerResponse];
    for (const res of [first, second, third]) requests.add(res);
    expect(requests.over(socket)).to.deep.equal([first, third]);
    expect(requests.queues).to.deep.equal([[first, third], [second]]);

    first.emit('close');
    expect(requests.over(socket)).to.deep.equal([third]);
    third.emit('close');
    expect(requests.over(socket)).to.deep.equal([]);
    expect(requests.over(other)).to.deep.equal([second]);
    expect(requests.queues).to.deep.equal([[second]]);
  });
});
