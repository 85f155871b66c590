// Packages that ship a .wasm file, used as on Cloudflare Workers. The project has the condition `workerd`.

import { PhotonImage, resize, SamplingFilter } from "@cf-wasm/photon/workerd";
import mozjpeg from "@jsquash/jpeg/codec/enc/mozjpeg_enc.wasm";
import encodeJpeg, { init } from "@jsquash/jpeg/encode.js";
import xxhash from "xxhash-wasm";
// sample: resvg
import { initWasm, Resvg } from "@resvg/resvg-wasm";
import resvg from "@resvg/resvg-wasm/index_bg.wasm";

await initWasm(resvg);
// sample: end

const SVG = '<svg xmlns="http://www.w3.org/2000/svg" width="40" height="30"><circle cx="20" cy="15" r="12" fill="teal" stroke="gold"/></svg>';
const pixels = () => Uint8Array.from({ length: 32 * 32 * 4 }, (_, at) => (at % 4 === 3 ? 255 : at * 7));

export const cases = {
  "@resvg/resvg-wasm"() {
    const png = new Resvg(SVG).render().asPng();
    try {
      return new Resvg("<svg");
    } catch (error) {
      return [png, error.message];
    }
  },
  "@cf-wasm/photon"() {
    const png = resize(new PhotonImage(pixels(), 32, 32), 8, 8, SamplingFilter.Lanczos3).get_bytes();
    return [png, PhotonImage.new_from_byteslice(png).get_raw_pixels()];
  },
  async "@jsquash/jpeg"() {
    await init(mozjpeg);
    return encodeJpeg({ data: pixels(), width: 32, height: 32 });
  },
  async "xxhash-wasm"() {
    const { h32, h64, create64 } = await xxhash();
    return [h32("kettle"), h64("é".repeat(100_000)), create64(7n).update("ket").update("tle").digest()];
  },
};

export const use = (name) => cases[name]();
