/**
 * Derives codecs and gRPC service definitions from a .proto file. `@grpc/proto-loader` does too, but it also builds
 * descriptors for reflection, which cost a node megabytes.
 */
import type { ServiceDefinition } from "@grpc/grpc-js";
import protobuf from "protobufjs";

/** Fields that are absent from a message are decoded as their defaults. */
type Options = Pick<protobuf.IConversionOptions, "longs" | "enums" | "oneofs"> & { keepCase?: boolean };

interface Codec<T> {
  serialize: (message: T) => Buffer;
  deserialize: (bytes: Buffer) => T;
}

/** Names are fully qualified, such as "csi.v1.Node". */
export class ProtoFile {
  readonly #root: protobuf.Root;
  readonly #conversion: protobuf.IConversionOptions;

  constructor(path: string, { keepCase = false, ...conversion }: Options = {}) {
    this.#root = new protobuf.Root().loadSync(path, { keepCase });
    this.#root.resolveAll();
    this.#conversion = { ...conversion, defaults: true };
  }

  message<T extends object>(name: string): Codec<T> {
    return this.#codec(this.#root.lookupType(name));
  }

  service(name: string): ServiceDefinition {
    const methods = this.#root.lookupService(name).methodsArray.map((method) => {
      const request = this.#codec(method.resolvedRequestType!);
      const response = this.#codec(method.resolvedResponseType!);
      const definition = {
        path: `/${name}/${method.name}`,
        requestStream: method.requestStream === true,
        requestSerialize: request.serialize,
        requestDeserialize: request.deserialize,
        responseStream: method.responseStream === true,
        responseSerialize: response.serialize,
        responseDeserialize: response.deserialize,
      };
      return [method.name, definition] as const;
    });
    return Object.fromEntries(methods);
  }

  #codec<T extends object>(type: protobuf.Type): Codec<T> {
    return {
      serialize: (message) => type.encode(type.fromObject(message)).finish() as Buffer,
      deserialize: (bytes) => type.toObject(type.decode(bytes), this.#conversion) as T,
    };
  }
}
