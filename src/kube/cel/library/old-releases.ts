/**
 * Implements functions that are not in the Kubernetes base environment but may occur in stored expressions.
 */
import { parseExactJson } from "#lib/base/exact-json.ts";
import { fromUtf8 } from "#lib/base/utf8.ts";
import { fromJson } from "../json-values.ts";
import type { Library } from "../language/environment.ts";
import { costFromSizes, overload, traversalCost } from "../language/functions.ts";
import { fail } from "../language/values.ts";
import type { Value } from "../language/values.ts";
import { hexText } from "./format-values.ts";
import { binding } from "./macros.ts";
import { quantitySign } from "./quantities.ts";

export function storedOnly(): Library {
  const readCost = costFromSizes(traversalCost);
  return {
    macros: {
      "cel.bind/3": ({ at, args: [variable, value, body] }) =>
        variable?.kind === "name"
          ? binding(at, variable.name, value!, body!)
          : { at, message: "cel.bind() variable names must be simple identifiers" },
    },
    overloads: [
      overload(".sign", "kubernetes.Quantity -> int", quantitySign),
      overload(".string", "bytes -> string", fromUtf8, readCost),
      overload(".hex", "bytes -> string", hexText, readCost),
      overload(".base64", "bytes -> string", (bytes: Uint8Array) => bytes.toBase64(), readCost),
      overload(".json", "bytes -> map(string, dyn)", parseJson, readCost),
      overload(".at", "bytes, int -> int", (bytes: Uint8Array, index: bigint) =>
        BigInt(bytes[Number(index)] ?? fail(`index out of range: ${index}`)),
      ),
    ],
  };
}

function parseJson(bytes: Uint8Array): Value {
  try {
    return fromJson(parseExactJson(fromUtf8(bytes)));
  } catch {
    return fail("invalid JSON");
  }
}
