/**
 * A fake KMS v2 plugin on a Unix socket. It XORs data with a hash of its key ID, and can be set to hang or to decrypt
 * incorrectly.
 */
import { hash } from "node:crypto";
import * as grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import type { WrappedKey } from "./kms-plugin.ts";

const kmsService = loadSync(`${import.meta.dirname}/kms.proto`, { defaults: true })[
  "v2.KeyManagementService"
] as grpc.ServiceDefinition;

export class TestPlugin {
  keyId = "first";
  healthz = "ok";
  fault: "hangs" | "corrupts data" | undefined;
  calls = 0;
  readonly #server = new grpc.Server();

  async listen(socket: string): Promise<void> {
    const unary =
      <Request>(respond: (request: Request) => object): grpc.handleUnaryCall<Request, object> =>
      ({ request }, done) => {
        this.calls++;
        if (this.fault !== "hangs") done(null, respond(request));
      };
    this.#server.addService(kmsService, {
      Status: unary(() => ({ version: "v2", healthz: this.healthz, keyId: this.keyId })),
      Encrypt: unary(({ plaintext }: { plaintext: Buffer }) => ({
        ciphertext: mask(plaintext, this.keyId),
        keyId: this.keyId,
        annotations: { "kms.example.com": Buffer.from("!") },
      })),
      Decrypt: unary(({ ciphertext, keyId, annotations }: WrappedKey) => ({
        plaintext: mask(
          ciphertext,
          this.fault === "corrupts data" || !("kms.example.com" in annotations) ? "" : keyId,
        ),
      })),
    });
    await new Promise((resolve) =>
      this.#server.bindAsync(`unix:${socket}`, grpc.ServerCredentials.createInsecure(), resolve),
    );
  }

  close(): void {
    this.#server.forceShutdown();
  }
}

function mask(bytes: Buffer, keyId: string): Uint8Array {
  const pad = hash("sha256", keyId, "buffer");
  return bytes.map((byte, index) => byte ^ pad[index % pad.length]!);
}
