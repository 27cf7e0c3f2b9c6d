/** Redacts credentials from text that will be shared, such as the files of a support bundle. */

const secretPatterns: [RegExp, string][] = [
  [/-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*?(-----END [A-Z ]*PRIVATE KEY-----|$)/g, "(a private key)"],
  // JWTs, such as service account tokens.
  [/\beyJ[\w-]{8,}\.[\w-]{8,}(\.[\w-]*)?/g, "(a token)"],
  [/\b(Bearer|Basic) +[\w~+/.=-]{8,}/gi, "$1 (a secret)"],
  // Join tokens: ID.SECRET.
  [/\b([0-9a-f]{8})\.[0-9a-f]{32}\b/g, "$1.(a secret)"],
  [/(:\/\/[^\s/:@"]+):[^\s/@"]+@/g, "$1:(a password)@"],
  // The name may have a prefix, as in DB_PASSWORD. JSON inside a log message has escaped quotes.
  [
    /((?:password|passwd|passphrase|secret|token|api_?key|secret_?access_?key)\\?"?\s*[:=]\s*(?:\\?")?)[^\s",}]{4,}/gi,
    "$1(a secret)",
  ],
];

export function redactSecrets(text: string): string {
  return secretPatterns.reduce((clean, [pattern, replacement]) => clean.replace(pattern, replacement), text);
}
