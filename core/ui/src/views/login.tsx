import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { loginMessage, sleep } from "../api/client";
import { useLoad, useTask } from "../api/hooks";
import { findProvider, redirectToProvider } from "../api/oidc";
import { logInByKey, logInByText } from "../api/session";
import { Failure, LoadErrors, Notice, Page } from "../components/basics";
import { Brand } from "../components/brand";
import { useStore } from "../store";

export function Login(): VNode | null {
  const message = useStore(loginMessage);
  const [text, setText] = useState("");
  const task = useTask();
  const byKey = useLoad("", logInByKey);
  // A remembered browser does not see the form, unless the cluster is slow to respond.
  const patience = useLoad("", () => sleep(1000));
  const providers = useLoad("", findProvider);
  const provider = providers.data;
  const submit = (event: Event): void => {
    event.preventDefault();
    loginMessage.set("");
    void task.run(() => logInByText(text));
  };
  if (byKey.loading && patience.loading) return null;
  return (
    <main class="login card stack">
      <Brand />
      <Page title="Log in">
        {message && <Notice severity="warning">{message}</Notice>}
        <LoadErrors sources={[byKey, providers]} />
        {provider && (
          <button type="button" class="primary" onClick={() => task.run(() => redirectToProvider(provider))}>
            Log in with {new URL(provider.issuer).host}
          </button>
        )}
        <p>Run this where you use kubectl, and open the link that it prints:</p>
        <pre class="code">keelson ui</pre>
        <p>With kubectl alone, open the link in the output of this:</p>
        <pre class="code">echo 0 | kubectl create --raw /console/code -f -</pre>
        <form class="stack" onSubmit={submit}>
          <label class="field">
            Or paste a token
            <input
              type="password"
              required
              autocomplete="off"
              value={text}
              onInput={(event) => setText(event.currentTarget.value)}
            />
          </label>
          <Failure error={task.error} />
          <button type="submit" class={provider ? undefined : "primary"} aria-disabled={task.busy}>
            Log in
          </button>
        </form>
      </Page>
    </main>
  );
}
