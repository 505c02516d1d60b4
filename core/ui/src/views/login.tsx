import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { loginMessage } from "../api/client";
import { useTask } from "../api/hooks";
import { logInByText } from "../api/session";
import { Failure, Notice, Page } from "../components/basics";
import { useStore } from "../store";

export function Login(): VNode {
  const message = useStore(loginMessage);
  const [text, setText] = useState("");
  const task = useTask();
  const submit = (event: Event): void => {
    event.preventDefault();
    loginMessage.set("");
    void task.run(() => logInByText(text));
  };
  return (
    <main class="login card stack">
      <span class="brand">
        <img src="icon.svg" alt="" /> Keelson
      </span>
      <Page title="Log in">
        {message && <Notice severity="warning">{message}</Notice>}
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
          <button type="submit" class="primary" aria-disabled={task.busy}>
            Log in
          </button>
        </form>
      </Page>
    </main>
  );
}
