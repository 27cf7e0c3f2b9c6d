/** What the expressions of one ValidatingAdmissionPolicy say of a request that it matches. */
import type { Outcome, Variables } from "#cel/language/steps.ts";
import { Failure, fail } from "#cel/language/values.ts";
import type { Mapping } from "#cel/language/values.ts";
import { objectBudget, outOfBudget, usableMessage } from "#cel/rule.ts";
import type { Budget } from "#cel/rule.ts";
import { evaluate, failureText, matchConditions } from "./expressions.ts";

export interface PolicyExpressions {
  matchConditions?: { expression: string }[];
  variables?: { name: string; expression: string }[];
  validations?: { expression: string; message?: string; messageExpression?: string; reason?: string }[];
  auditAnnotations?: { valueExpression: string }[];
}

export interface Verdict {
  message: string;
  reason: string;
  /** An expression could not be evaluated: the failure policy decides. */
  isError?: true;
}

/** Nothing where the request is admitted. */
export function verdictsOf(policy: PolicyExpressions, request: Variables): Verdict[] {
  const matches = matchConditions(policy.matchConditions ?? [], request);
  if (matches !== true) return matches === false ? [] : [error(matches.message)];
  const budget = { left: objectBudget };
  const context = withVariables(request, policy, budget);
  const verdicts: Verdict[] = [];
  for (const { expression, message, messageExpression, reason = "Invalid" } of policy.validations ?? []) {
    const outcome = evaluate(expression, context, budget);
    if (outcome instanceof Failure) verdicts.push(error(failureText(expression, outcome)));
    else if (outcome !== true) {
      const made = messageExpression
        ? usableMessage(evaluate(messageExpression, context, budget))
        : undefined;
      verdicts.push({
        reason,
        message: made ?? (message?.trim() || `failed expression: ${expression.trim()}`),
      });
    }
  }
  if (budget.left < 0) return [error(outOfBudget)];
  // Annotations have a budget of their own. Their values have no log to go to, but their failures count.
  budget.left = objectBudget;
  for (const { valueExpression } of policy.auditAnnotations ?? []) {
    const outcome = evaluate(valueExpression, context, budget);
    if (outcome instanceof Failure) verdicts.push(error(failureText(valueExpression, outcome)));
  }
  return budget.left < 0 ? [error(outOfBudget)] : verdicts;
}

function error(message: string): Verdict {
  return { message, reason: "Invalid", isError: true };
}

/** Each of the policy's variables is evaluated when it is first used. */
function withVariables(
  request: Variables,
  { variables: declared = [] }: PolicyExpressions,
  budget: Budget,
): Variables {
  const outcomes = new Map<string, Outcome>();
  const variables: Mapping = {
    typeName: "map",
    size: declared.length,
    keys: () => declared.map(({ name }) => name),
    get(key) {
      const variable = declared.findLast(({ name }) => name === key);
      if (variable === undefined) return undefined;
      const { name, expression } = variable;
      if (!outcomes.has(name)) {
        // Through dyn(variables) a variable can get at itself.
        outcomes.set(name, new Failure("it depends on itself"));
        outcomes.set(name, evaluate(expression, context, budget));
      }
      const outcome = outcomes.get(name);
      return outcome instanceof Failure
        ? fail(`composited variable "${name}" fails to evaluate: ${outcome.message}`)
        : outcome;
    },
  };
  const context = { ...request, variables };
  return context;
}
