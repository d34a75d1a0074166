/** This is backlog.nightly.test.ts at a size at which each collection just has pages. */
import { describeBacklog } from './backlog/backlog-suite.ts';

describeBacklog({ size: 800, sample: 12, path: 'primary', rounds: ['with full disks', 'with a full quota'] });
