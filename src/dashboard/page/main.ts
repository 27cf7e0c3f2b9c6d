/** The entry point of the dashboard in the browser. */
import { h, render } from "preact";
import { App } from "./frame/app.ts";
import { handleOidcRedirect } from "./api/oidc.ts";
import { texts } from "./texts.ts";

// Without `JSON.rawJSON`, saving an object would round its large integers.
if (!("rawJSON" in JSON)) document.body.textContent = texts.frame.oldBrowser;
else if (!handleOidcRedirect()) render(h(App, {}), document.body);
