/** The sign-in form. It is shown on the welcome page, and in a dialog when the session has expired. */
import { useState } from "preact/hooks";
import type { Issuer } from "../../protocol.ts";
import { dashboardApi } from "../api/connection.ts";
import { signIn } from "../api/session.ts";
import { signInWithOidc } from "../api/oidc.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { useLoaded } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, errorAlert } from "../widgets.ts";

const { button, code, form, input, label, p } = tags;

export function SignIn(): View {
  const [token, setToken] = useState("");
  const [error, setError] = useState<Error | undefined>(undefined);
  // Send no token: an expired one would be rejected before the request reaches the route.
  const issuers = useLoaded(() => dashboardApi<Issuer[]>("issuers", { bearer: "" }), []).value ?? [];
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    signIn(token.trim()).catch(setError);
  };
  return form(
    { class: "stack", onSubmit },
    issuers.map((issuer) =>
      actionButton(
        texts.signIn.with(new URL(issuer.url).host),
        () => void signInWithOidc(issuer).then(signIn).catch(setError),
        "primary",
      ),
    ),
    label(
      ".field",
      texts.signIn.token,
      input({
        type: "password",
        autocomplete: "off",
        autofocus: true,
        required: true,
        value: token,
        onInput: (event) => setToken(event.currentTarget.value),
      }),
    ),
    errorAlert(error),
    button({ type: "submit", class: issuers.length === 0 ? "primary" : "" }, texts.signIn.submit),
    p(".hint", texts.signIn.kubeconfigHint),
    p(
      ".hint",
      texts.signIn.tokenHint,
      code({}, "kubectl create token trivet-dashboard -n kube-system --duration=12h"),
    ),
    p(".hint", texts.signIn.certificateHint),
  );
}
