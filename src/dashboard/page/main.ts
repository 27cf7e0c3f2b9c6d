/** The entry point of the dashboard in the browser. */
import { h, render } from "preact";
import { App } from "./frame/app.ts";
import { handleOidcRedirect } from "./api/oidc.ts";

if (!handleOidcRedirect()) render(h(App, {}), document.body);
