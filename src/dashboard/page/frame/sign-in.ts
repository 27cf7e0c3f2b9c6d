/** The sign-in page. It replaces every other view as soon as a session ends. */
import { h } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { Issuer } from "../../protocol.ts";
import { dashboardApi, server } from "../api/connection.ts";
import { discardDrafts, drafts } from "../api/drafts.ts";
import { runHeartbeat } from "../api/heartbeat.ts";
import { hasExpired, signIn } from "../api/session.ts";
import { signInWithOidc } from "../api/oidc.ts";
import type { View } from "../html.ts";
import { icon, tags } from "../html.ts";
import { useAbortableEffect, useLoaded, useStore } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, errorAlert, notice } from "../widgets.ts";
import { Notices } from "./notices.ts";

const { button, code, div, form, h1, input, label, main, p } = tags;

export function Welcome({ error }: { error: Error | undefined }): View {
  const draftCount = useStore(drafts).size;
  const isExpired = useStore(hasExpired);
  useAbortableEffect(runHeartbeat, []);
  // The previous title may be the name of an object.
  useLayoutEffect(() => void (document.title = texts.frame.brand), []);
  return main(
    ".welcome",
    div(
      ".card",
      h1(".brand", icon("brand"), texts.frame.brand),
      p({ role: "status" }, isExpired ? texts.signIn.expired : texts.signIn.lead),
      h(Notices, {}),
      draftCount > 0 &&
        notice(texts.signIn.drafts(draftCount), actionButton(texts.editor.discard, discardDrafts)),
      errorAlert(error),
      h(SignIn, {}),
    ),
  );
}

function SignIn(): View {
  const [token, setToken] = useState("");
  const [error, setError] = useState<Error | undefined>(undefined);
  // Send no token: an expired one would be rejected before the request reaches the route.
  const issuers =
    useLoaded(() => dashboardApi<Issuer[]>("issuers", { bearer: "" }), [useStore(server)]).value ?? [];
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
