/**
 * Selects the libraries that an expression may use (k8s.io/apiserver, pkg/cel/environment). New expressions are limited
 * to the libraries of the previous Kubernetes version, so that the server can be rolled back. Stored expressions may
 * use all libraries.
 */
import { createEnvironmentFactory } from "./language/environment.ts";
import type { Environment, Library } from "./language/environment.ts";
import type { Type } from "./language/types.ts";
import { addresses } from "./library/addresses.ts";
import { authorizer, authorizerSelectors } from "./library/authorizer.ts";
import { calendar } from "./library/calendar.ts";
import { conversions } from "./library/conversions.ts";
import { formatting } from "./library/formatting.ts";
import { listExtensions } from "./library/list-extensions.ts";
import { listMembership, lists, sets } from "./library/lists.ts";
import { macros } from "./library/macros.ts";
import { messages } from "./library/messages.ts";
import { namedFormats } from "./library/named-formats.ts";
import { storedOnly } from "./library/old-releases.ts";
import { operators } from "./library/operators.ts";
import { optionals } from "./library/optionals.ts";
import { patterns } from "./library/patterns.ts";
import { quantities } from "./library/quantities.ts";
import { semver } from "./library/semver.ts";
import { strings } from "./library/strings.ts";
import { twoVariables } from "./library/two-variables.ts";
import { urls } from "./library/urls.ts";

/** A Kubernetes minor version: one less than the served version. */
export const newExpressionsVersion = 36;
export const storedExpressionsVersion = Infinity;

const librariesByVersion: readonly [level: number, ...libraries: (() => Library)[]][] = [
  [0, operators, conversions, macros, calendar, messages, strings, patterns, lists, urls],
  [27, authorizer],
  [28, optionals, quantities],
  [29, formatting, sets],
  [30, addresses],
  [31, namedFormats, authorizerSelectors],
  [32, twoVariables],
  [33, semver],
  [34, listExtensions],
  [37, listMembership],
  [storedExpressionsVersion, storedOnly],
];

/** An additional library that is available only to some kinds of expression. */
export type Extension = () => Library;

/** Environments are created on first use, so a cluster without expressions does not pay for them. */
const environmentCache = new Map<
  Extension | undefined,
  Map<number, ReturnType<typeof createEnvironmentFactory>>
>();

export function environmentAt(
  minorVersion: number,
  variables: Readonly<Record<string, Type>>,
  extension?: Extension,
): Environment {
  const byVersion = environmentCache.getOrInsertComputed(extension, () => new Map());
  return byVersion.getOrInsertComputed(minorVersion, () => {
    const available = librariesByVersion.flatMap(([since, ...libraries]) =>
      since <= minorVersion ? libraries : [],
    );
    return createEnvironmentFactory(available.concat(extension ?? []).map((library) => library()));
  })(variables);
}
