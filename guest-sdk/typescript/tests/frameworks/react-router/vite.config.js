// sample: config
import { reactRouter } from "@react-router/dev/vite";

export default { plugins: [reactRouter()], ssr: { external: ["@stead/sdk"] } };
// sample: end
