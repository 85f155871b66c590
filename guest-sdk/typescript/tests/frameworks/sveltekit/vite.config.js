// sample: config
import { rmSync } from "node:fs";
import { sveltekit } from "@sveltejs/kit/vite";

const adapter = {
  name: "stead",
  adapt(builder) {
    rmSync("build", { recursive: true, force: true });
    builder.writeClient("build/client");
    builder.writePrerendered("build/client");
    builder.writeServer("build/server");
    builder.generateServerInstance("build/index.js", { serverDirectory: "build/server" });
  },
};

export default { plugins: [sveltekit({ adapter })], ssr: { external: ["@stead/sdk"] } };
// sample: end
