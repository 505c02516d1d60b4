// The installer's setup page.
import { render, type VNode } from "preact";
import { useState } from "preact/hooks";
import { useTask } from "../api/hooks";
import { Failure, Notice, Page } from "../components/basics";
import { Brand } from "../components/brand";
import { useStore } from "../store";
import { logIn, type Plan, session, sessionMessage } from "./client";
import { Field } from "./fields";
import { Form } from "./form";
import { Install } from "./install";
import { Replace } from "./replace";

function Code(): VNode {
  const message = useStore(sessionMessage);
  const [code, setCode] = useState("");
  const task = useTask();
  const submit = (event: Event): void => {
    event.preventDefault();
    void task.run(() => logIn(code));
  };
  return (
    <form onSubmit={submit}>
      <Page title="Install Keelson">
        {message && <Notice severity="warning">{message}</Notice>}
        <p>
          The machine's screen and serial port show a code and a fingerprint. Before you enter the code, check
          that the fingerprint is the SHA-256 fingerprint of this page's certificate, which the browser shows
          beside the address.
        </p>
        <Field label="Code" placeholder="xxxxx-xxxxx" required value={code} onText={setCode} />
        <Failure error={task.error} />
        <div class="controls end">
          <button type="submit" class="primary" aria-disabled={task.busy}>
            Continue
          </button>
        </div>
      </Page>
    </form>
  );
}

function Steps(): VNode {
  const [plan, setPlan] = useState<Plan>();
  const [offersNodes, setOffersNodes] = useState(false);
  const show = (next: Plan, named: boolean): void => {
    setPlan(next);
    setOffersNodes(!named && Boolean(next.backup?.nodes.length));
  };
  const onBack = (): void => setPlan(undefined);
  return (
    <>
      <Form hidden={Boolean(plan)} onPlan={show} />
      {plan && offersNodes && <Replace plan={plan} onPlan={(next) => show(next, true)} onBack={onBack} />}
      {plan && !offersNodes && <Install plan={plan} onBack={onBack} />}
    </>
  );
}

function App(): VNode {
  const current = useStore(session);
  return (
    <main class="setup">
      <Brand />
      {current ? <Steps /> : <Code />}
    </main>
  );
}

render(<App />, document.getElementById("app") as HTMLElement);
