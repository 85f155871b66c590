import type { Provided } from "../provided.js";

export const PROVIDED: readonly Provided[] = [
  { module: "crypto/crypto.js", globals: ["crypto", "Crypto"] },
  { module: "crypto/key.js", globals: ["CryptoKey"] },
  { module: "crypto/subtle.js", globals: ["SubtleCrypto"], members: ["subtle"] },
];
