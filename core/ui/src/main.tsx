// The web console: a client of the public API that has only the user's rights.
import "@xterm/xterm/css/xterm.css";
import "./styles/base.css";
import "./styles/layout.css";
import "./styles/components.css";
import "./styles/table.css";
import "./styles/views.css";
import { render, type VNode } from "preact";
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
    render(<App />, document.getElementById("app") as HTMLElement);
  });
