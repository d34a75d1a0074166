import { MemoryObjectStore } from '../../support/memory-object-store.ts';
import { objectStoreSuite } from './object-store-suite.ts';

describe("an archive's store in memory", () => {
  objectStoreSuite(() => new MemoryObjectStore());
});
