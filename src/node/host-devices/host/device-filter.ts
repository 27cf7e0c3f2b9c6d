/**
 * Replaces the BPF program with which cgroup v2 decides which devices a cgroup may open. The layouts and constants are
 * those of <linux/bpf.h>.
 */
import { dlopen, getInt32, getRawPointer } from "node:ffi";
import { closeSync, openSync } from "node:fs";
import { getSystemErrorName } from "node:util";

/** An entry of an OCI spec's `linux.resources.devices`. An omitted field matches every device. */
export interface DeviceRule {
  type?: string | undefined;
  major?: number | undefined;
  minor?: number | undefined;
  /** Any of the letters r, w and m. */
  access: string;
}

const { functions: libc } = dlopen(null, {
  syscall: { arguments: ["int64", "int64", "buffer", "int64"], return: "int64" },
  __errno_location: { arguments: [], return: "pointer" },
});
const errnoAddress = libc.__errno_location();
const bpfSyscall = process.arch === "arm64" ? 280n : 321n;

const commands = { load: 5n, attach: 8n, detach: 9n, open: 13n, query: 16n };
/** BPF_PROG_TYPE_CGROUP_DEVICE, BPF_CGROUP_DEVICE, BPF_F_ALLOW_MULTI and BPF_CGROUP_MAX_PROGS */
const [programType, attachType, allowMulti, maxPrograms] = [15, 6, 2, 64];

type Instruction = [opcode: number, registers: number, offset: number, value: number];
const opcodes = { load: 0x61, and: 0x54, shift: 0x74, ifNot: 0x55, ifAnyBit: 0x45, move: 0xb7, exit: 0x95 };
const registers = { type: 2, access: 3, major: 4, minor: 5 };
const typeCodes: Record<string, number> = { b: 1, c: 2 };
const accessBits = { m: 1, r: 2, w: 4 };

/** All attached programs must allow an access, so nothing is allowed meanwhile that either set of rules forbids. */
export function replaceDeviceFilter(cgroupDirectory: string, allowed: readonly DeviceRule[]): void {
  using descriptors = new DisposableStack();
  const cgroup = descriptors.adopt(openSync(cgroupDirectory, "r"), closeSync);
  const previous = attachedTo(cgroup).map((id) => descriptors.adopt(bpf("open", words(id)), closeSync));
  const program = descriptors.adopt(load(compile(allowed)), closeSync);
  bpf("attach", words(cgroup, program, attachType, allowMulti));
  for (const each of previous) bpf("detach", words(cgroup, each, attachType));
}

function compile(allowed: readonly DeviceRule[]): Instruction[] {
  // Register 1 points to a struct bpf_cgroup_dev_ctx.
  const field = (register: number, offset: number): Instruction => [opcodes.load, 0x10 | register, offset, 0];
  const verdict = (value: 0 | 1): Instruction[] => [
    [opcodes.move, 0, 0, value],
    [opcodes.exit, 0, 0, 0],
  ];
  const allow = ({ type = "a", major, minor, access }: DeviceRule): Instruction[] => {
    const forbidden = Object.entries(accessBits).filter(([letter]) => !access.includes(letter));
    const mismatches = [
      [opcodes.ifAnyBit, registers.access, forbidden.reduce((mask, [, bit]) => mask | bit, 0)] as const,
      [opcodes.ifNot, registers.type, typeCodes[type] ?? -1] as const,
      [opcodes.ifNot, registers.major, major ?? -1] as const,
      [opcodes.ifNot, registers.minor, minor ?? -1] as const,
    ].filter(([, , value]) => value >= 0);
    // A mismatch jumps over the rest of this rule.
    return [
      ...mismatches.map(([opcode, register, value], index): Instruction => {
        return [opcode, register, mismatches.length - index + 1, value];
      }),
      ...verdict(1),
    ];
  };
  return [
    field(registers.type, 0),
    [opcodes.and, registers.type, 0, 0xffff],
    field(registers.access, 0),
    [opcodes.shift, registers.access, 0, 16],
    field(registers.major, 4),
    field(registers.minor, 8),
    ...allowed.flatMap(allow),
    ...verdict(0),
  ];
}

function load(instructions: readonly Instruction[]): number {
  // The final zero byte is an empty license, which suffices for a program that calls no helper.
  const code = fixedBuffer(instructions.length * 8 + 1);
  for (const [index, [opcode, operands, offset, value]] of instructions.entries()) {
    code.set([opcode, operands], index * 8);
    code.writeInt16LE(offset, index * 8 + 2);
    code.writeInt32LE(value, index * 8 + 4);
  }
  const attributes = words(programType, instructions.length);
  attributes.writeBigUInt64LE(getRawPointer(code), 8);
  attributes.writeBigUInt64LE(getRawPointer(code) + BigInt(code.length - 1), 16);
  const program = bpf("load", attributes);
  // Keeps the buffer from being collected before the call.
  code.fill(0);
  return program;
}

function attachedTo(cgroup: number): number[] {
  const ids = fixedBuffer(maxPrograms * 4);
  const attributes = words(cgroup, attachType, 0, 0, 0, 0, maxPrograms);
  attributes.writeBigUInt64LE(getRawPointer(ids), 16);
  bpf("query", attributes);
  return Array.from({ length: attributes.readUInt32LE(24) }, (_, index) => ids.readUInt32LE(index * 4));
}

/** Returns a union bpf_attr that starts with these 32-bit fields. */
function words(...values: number[]): Buffer {
  const attributes = fixedBuffer(128);
  for (const [index, value] of values.entries()) attributes.writeUInt32LE(value, index * 4);
  return attributes;
}

/** The garbage collector may move other small buffers. */
function fixedBuffer(bytes: number): Buffer {
  return Buffer.from(new ArrayBuffer(bytes));
}

function bpf(command: keyof typeof commands, attributes: Buffer): number {
  const result = Number(libc.syscall(bpfSyscall, commands[command], attributes, BigInt(attributes.length)));
  if (result >= 0) return result;
  throw new Error(`failed to ${command} a device filter: ${getSystemErrorName(-getInt32(errnoAddress))}`);
}
