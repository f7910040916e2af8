// Writes a new JWKS to the file in the first argument, and prints an access token for `reader`.

const { generateKeyPairSync, sign } = require("node:crypto");
const { writeFileSync } = require("node:fs");

const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
const header = { alg: "RS256", kid: "test" };
writeFileSync(
  process.argv[2],
  JSON.stringify({ keys: [{ ...publicKey.export({ format: "jwk" }), ...header }] }),
);

const now = Math.floor(Date.now() / 1000);
const claims = { uid: "reader", aud: "kafka", iss: "test", iat: now, exp: now + 3600 };
const encode = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
const signed = `${encode(header)}.${encode(claims)}`;
console.log(`${signed}.${sign("sha256", Buffer.from(signed), privateKey).toString("base64url")}`);
