// The web console: a client of the public API that has only the user's rights.
import { render, type VNode } from "preact";
import { updateInBatch } from "./api/batch";
import { token } from "./api/client";
import { logInByLink, logInByRedirect, shareLoginWithTabs } from "./api/session";
import { useStore } from "./store";
import { Login } from "./views/login";
import { Shell } from "./views/shell";

function App(): VNode {
  const current = useStore(token);
  return current ? <Shell key={current} /> : <Login />;
}

addEventListener("hashchange", logInByLink);
void logInByLink()
  .then(logInByRedirect)
  .then(() => {
    shareLoginWithTabs();
    // Rendering starts the requests. If they are fast, the page is laid out once, with its data.
    const root = document.createElement("div");
    render(<App />, root);
    updateInBatch(() => document.body.append(root));
  });
