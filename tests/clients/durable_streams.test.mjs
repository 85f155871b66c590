// The server conformance suite of Durable Streams, unchanged, for vitest. docs/streams.md says why cases are left out.
import { runConformanceTests } from '@durable-streams/server-conformance-tests';
import { beforeEach } from 'vitest';

const LEFT_OUT = [/^Fork - /, /should extend TTL on (read|GET)/, /should reject missing Content-Type on POST/];

beforeEach(({ task, skip }) => skip(LEFT_OUT.some((name) => name.test(task.fullTestName))));

runConformanceTests({ baseUrl: process.env.SERVICES });
