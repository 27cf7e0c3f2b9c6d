/** Reads and writes SPDY/3.1 frames. Header blocks are not interpreted. */

export const frameTypes = { data: 0, synStream: 1, synReply: 2, rstStream: 3, ping: 6, goAway: 7 };
export const finFlag = 1;

export interface Frame {
  type: number;
  /** The ID of the stream or ping that the frame refers to. */
  id: number;
  /** Whether the sender will send nothing more on the stream. */
  endsStream: boolean;
  payload: Buffer;
  /** The whole frame, as it was received. */
  bytes: Buffer;
}

const headerBytes = 8;

/** Splits a byte stream into frames. It holds at most one incomplete frame, which the format limits to 16 MiB. */
export class FrameReader {
  #chunks: Buffer[] = [];
  #missingBytes = headerBytes;

  /** Returns the frames that the chunk completes. */
  push(chunk: Buffer): Frame[] {
    this.#chunks.push(chunk);
    this.#missingBytes -= chunk.length;
    if (this.#missingBytes > 0) return [];
    const frames: Frame[] = [];
    let rest = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    for (let size = frameSize(rest); size <= rest.length; size = frameSize(rest)) {
      frames.push(parseFrame(rest.subarray(0, size)));
      rest = rest.subarray(size);
    }
    this.#chunks = rest.length > 0 ? [rest] : [];
    this.#missingBytes = frameSize(rest) - rest.length;
    return frames;
  }
}

export function dataFrame(streamId: number, flags: number, payload: Uint8Array): Buffer {
  return encodeFrame(streamId, flags, payload);
}

export function controlFrame(type: number, payload: Uint8Array): Buffer {
  return encodeFrame(0x8003_0000 + type, 0, payload);
}

function encodeFrame(firstWord: number, flags: number, payload: Uint8Array): Buffer {
  const header = Buffer.alloc(headerBytes);
  header.writeUInt32BE(firstWord, 0);
  header.writeUInt32BE(((flags << 24) | payload.length) >>> 0, 4);
  return Buffer.concat([header, payload]);
}

/** Returns a lower bound if the header is incomplete. */
function frameSize(bytes: Buffer): number {
  return headerBytes + (bytes.length < headerBytes ? 0 : bytes.readUIntBE(5, 3));
}

function parseFrame(bytes: Buffer): Frame {
  const payload = bytes.subarray(headerBytes);
  const isControl = bytes[0]! >= 0x80;
  const type = isControl ? bytes.readUInt16BE(2) : frameTypes.data;
  const idField = isControl ? payload : bytes;
  const id = idField.length < 4 ? 0 : idField.readUInt32BE(0) & 0x7fff_ffff;
  const isFinal = type <= frameTypes.synReply && (bytes[4]! & finFlag) !== 0;
  return { type, id, endsStream: isFinal || type === frameTypes.rstStream, payload, bytes };
}
