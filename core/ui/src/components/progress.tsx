import type { VNode } from "preact";
import { useEffect } from "preact/hooks";

/** Of work that runs in the browser, which therefore asks before it closes the tab. */
export function Progress({ text }: { text: string }): VNode {
  useEffect(() => {
    const ask = (event: Event): void => event.preventDefault();
    addEventListener("beforeunload", ask);
    return () => removeEventListener("beforeunload", ask);
  }, []);
  return (
    <p role="status">
      <progress /> {text} Stay on this page.
    </p>
  );
}
