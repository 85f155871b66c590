// `node:crypto`. Named imports of its random values bring no library into a module.

import { Cipheriv, createCipheriv, createDecipheriv, Decipheriv, getCiphers } from "../crypto/node-ciphers.js";
import { createHash, createHmac, getHashes, Hash, hash, hkdf, hkdfSync, Hmac, pbkdf2, pbkdf2Sync, scrypt, scryptSync, timingSafeEqual } from "../crypto/node-hashes.js";
import { createPrivateKey, createPublicKey, createSecretKey, generateKey, generateKeyPair, generateKeyPairSync, generateKeySync, getCurves, KeyObject } from "../crypto/node-keys.js";
import { constants, createECDH, createSign, createVerify, diffieHellman, ECDH, privateDecrypt, publicEncrypt, Sign, sign, Verify, verify } from "../crypto/node-pairs.js";
import { getRandomValues, randomBytes, randomFill, randomFillSync, randomInt, randomUUID } from "../crypto/node-random.js";

export { Cipheriv, createCipheriv, createDecipheriv, Decipheriv, getCiphers };
export { createHash, createHmac, getHashes, Hash, hash, hkdf, hkdfSync, Hmac, pbkdf2, pbkdf2Sync, scrypt, scryptSync, timingSafeEqual };
export { createPrivateKey, createPublicKey, createSecretKey, generateKey, generateKeyPair, generateKeyPairSync, generateKeySync, getCurves, KeyObject };
export { constants, createECDH, createSign, createVerify, diffieHellman, ECDH, privateDecrypt, publicEncrypt, Sign, sign, Verify, verify };
export { getRandomValues, randomBytes, randomFill, randomFillSync, randomInt, randomUUID };

export const webcrypto = /* @__PURE__ */ (() => crypto)();
export const subtle = /* @__PURE__ */ (() => crypto.subtle)();
export const getFips = (): number => 0;

export default {
  Cipheriv, createCipheriv, createDecipheriv, Decipheriv, getCiphers,
  createHash, createHmac, getHashes, Hash, hash, hkdf, hkdfSync, Hmac, pbkdf2, pbkdf2Sync, scrypt, scryptSync, timingSafeEqual,
  createPrivateKey, createPublicKey, createSecretKey, generateKey, generateKeyPair, generateKeyPairSync, generateKeySync, getCurves, KeyObject,
  constants, createECDH, createSign, createVerify, diffieHellman, ECDH, privateDecrypt, publicEncrypt, Sign, sign, Verify, verify,
  getRandomValues, randomBytes, randomFill, randomFillSync, randomInt, randomUUID,
  getFips, subtle, webcrypto,
};
