/**
 * Builds gRPC methods from protobuf handlers, and maps errors to etcd's status codes and messages (api/v3rpc/rpctypes).
 */
import { isQuotaError, spaceExceededMessage } from "#lib/backend/transaction.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Method } from "#lib/http2/grpc/call.ts";
import type { FramedMessage } from "#lib/http2/grpc/message-reader.ts";
import { prefixBytes, frameInPlace } from "#lib/http2/grpc/message-reader.ts";
import type { Status } from "#lib/http2/grpc/status.ts";
import { codes } from "#lib/http2/grpc/status.ts";
import { ProtobufError, WireFormatError, WireReader } from "#lib/protobuf/reader.ts";
import { Proto3Writer } from "#lib/protobuf/writer.ts";

/** Writes the fields of a response. */
export type ResponseWriter = (out: Proto3Writer) => unknown;
/** A service's methods by name. */
export type Service = Record<string, Method>;

/** All responses can share one writer, because each is encoded synchronously. */
const writer = new Proto3Writer(64 << 10);

/** Encodes the fields without gRPC framing. */
export function encode(write: ResponseWriter): Buffer {
  write(writer);
  return writer.finish();
}

/** Encodes the fields as a length-prefixed gRPC message. */
export function encodeMessage(write: ResponseWriter): FramedMessage {
  write(writer);
  return frameInPlace(writer.finish(prefixBytes));
}

export function unary(handle: (request: WireReader) => Promise<ResponseWriter>): Method {
  return { unary: async (request) => encodeMessage(await handle(new WireReader(request))) };
}

/** Returns a method that always fails with UNIMPLEMENTED. */
export function unimplemented(reason: string): Method {
  return unary(async () => {
    throw new StatusError("NotImplemented", `trivet: ${reason}`);
  });
}

/** Reads the integer fields 1 to `count` of a request as decimal strings. */
export function readIntegers(reader: WireReader, count: number): string[] {
  const values = Array.from({ length: count }, () => "0");
  while (reader.next()) {
    if (reader.field <= count) values[reader.field - 1] = reader.decimal();
    else reader.skip();
  }
  return values;
}

/** Messages whose gRPC code differs from the usual code for their error reason. */
const codesByText: readonly [RegExp, number][] = [
  [/future revision|too large lease TTL/, codes.outOfRange],
  [
    /^etcdserver: (lease already exists|not leader|bad leader transferee|authentication is not enabled)/,
    codes.failedPrecondition,
  ],
];

export function toStatus(error: unknown): Status {
  if (error instanceof ProtobufError)
    return {
      code: codes.internal,
      details: `grpc: error unmarshalling request: ${describeMalformed(error)}`,
    };
  if (!(error instanceof StatusError)) return { code: codes.internal, details: String(error) };
  if (isQuotaError(error)) return { code: codes.resourceExhausted, details: spaceExceededMessage };
  const details = error.message;
  const code = codesByText.find(([pattern]) => pattern.test(details))?.[1];
  if (code !== undefined) return { code, details };
  switch (error.reason) {
    case "Expired":
      return { code: codes.outOfRange, details: "etcdserver: mvcc: required revision has been compacted" };
    case "BadRequest":
    case "RequestEntityTooLarge":
      return { code: codes.invalidArgument, details };
    case "NotFound":
      return { code: codes.notFound, details };
    case "Conflict":
      return { code: codes.failedPrecondition, details };
    case "TooManyRequests":
      return { code: codes.resourceExhausted, details: "etcdserver: too many requests" };
    case "NotImplemented":
      return { code: codes.unimplemented, details };
    default:
      return { code: codes.unavailable, details };
  }
}

function describeMalformed(error: ProtobufError): string {
  if (!(error instanceof WireFormatError)) return error.message;
  return {
    tag: "invalid field number 0",
    unknownType: `field ${error.field} has unknown wire type ${error.wireType}`,
    wrongType: `field ${error.field} has unexpected wire type ${error.wireType}`,
    overflow: "varint is longer than ten bytes",
    truncated: "message is truncated",
  }[error.defect];
}
