/** Why Go's net/netip, which is stricter than the API, refuses an address or a prefix: in its words, which warnings quote. */

/** Undefined: it is valid. */
export function strictIpProblem(text: string): string | undefined {
  const problem = addressProblem(text);
  return problem === undefined ? undefined : `ParseAddr(${JSON.stringify(text)}): ${problem}`;
}

export function strictCidrProblem(text: string): string | undefined {
  const slash = text.lastIndexOf("/");
  const address = text.slice(0, slash);
  const problem =
    slash < 0 ? "no '/'" : (strictIpProblem(address) ?? bitsProblem(address, text.slice(slash + 1)));
  return problem === undefined ? undefined : `netip.ParsePrefix(${JSON.stringify(text)}): ${problem}`;
}

function bitsProblem(address: string, bits: string): string | undefined {
  if (address.includes("%")) return "IPv6 zones cannot be present in a prefix";
  if (!/^(?:0|[1-9]\d{0,17})$/.test(bits)) return `bad bits after slash: ${JSON.stringify(bits)}`;
  return Number(bits) > (address.includes(":") ? 128 : 32) ? "prefix length out of range" : undefined;
}

function addressProblem(text: string): string | undefined {
  const separator = /[.:%]/.exec(text)?.[0];
  if (separator === undefined) return "unable to parse IP";
  if (separator === "%") return "missing IPv6 address";
  if (separator === ".") return v4Problem(text);
  const [address = ""] = text.split("%");
  return text === `${address}%` ? "zone must be a non-empty string" : v6Problem(address);
}

function v4Problem(text: string): string | undefined {
  for (let rest = text, fields = 1; ; fields++, rest = rest.slice(1)) {
    const digits = /^\d*/.exec(rest)?.[0] ?? "";
    if (/^0\d/.test(digits)) return "IPv4 field has octet with leading zero";
    if (Number(digits) > 255) return "IPv4 field has value >255";
    rest = rest.slice(digits.length);
    if (rest === "") return fields < 4 ? "IPv4 address too short" : undefined;
    if (!rest.startsWith(".")) return at("unexpected character", rest);
    if (digits === "" || rest === ".") return at("IPv4 field must have at least one digit", rest);
    if (fields === 4) return "IPv4 address too long";
  }
}

function v6Problem(text: string): string | undefined {
  let hasGap = text.startsWith("::");
  let rest = text.slice(hasGap ? 2 : 0);
  let fields = 0;
  for (; rest !== "" && fields < 8; fields++) {
    const [field = "", digits = "", colons = ""] = /^([\da-f]*)(:{0,2})/i.exec(rest) ?? [];
    if (digits.length > 4) return at("each group must have 4 or less digits", rest);
    if (digits === "") return at("each colon-separated field must have at least one digit", rest);
    if (rest[digits.length] === ".") {
      if (!hasGap && fields !== 6)
        return at("embedded IPv4 address must replace the final 2 fields of the address", rest);
      if (fields > 6)
        return at("too many hex fields to fit an embedded IPv4 at the end of the address", rest);
      return v4Problem(rest) ?? lengthProblem(fields + 2, hasGap);
    }
    rest = rest.slice(field.length);
    if (colons === "" && rest !== "") return at("unexpected character, want colon", rest);
    if (colons === ":" && rest === "") return at("colon must be followed by more characters", ":");
    if (colons === "::" && hasGap) return at("multiple :: in address", `:${rest}`);
    hasGap ||= colons === "::";
  }
  return rest === "" ? lengthProblem(fields, hasGap) : at("trailing garbage after address", rest);
}

function lengthProblem(fields: number, hasGap: boolean): string | undefined {
  if (fields < 8) return hasGap ? undefined : "address string too short";
  return hasGap ? "the :: must expand to at least one field of zeros" : undefined;
}

function at(problem: string, rest: string): string {
  return `${problem} (at ${JSON.stringify(rest)})`;
}
