// The server conformance suite of Durable Streams, unchanged, for vitest.
import { runConformanceTests } from '@durable-streams/server-conformance-tests';

runConformanceTests({ baseUrl: process.env.SERVICES });
