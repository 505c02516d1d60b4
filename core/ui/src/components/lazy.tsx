// Components that are downloaded on first use. Each imports the shell, so that the bundler
// puts all shared code into one file instead of one for each combination of users.
import type { FunctionComponent } from "preact";
import { useLoad } from "../api/hooks";
import { Notice, Placeholder } from "./basics";

export function lazy<P extends object>(
  load: () => Promise<{ default: FunctionComponent<P> }>,
): FunctionComponent<P> {
  return function Lazy(props) {
    const module = useLoad("", load);
    if (module.data) return <module.data.default {...props} />;
    if (module.loading) return <Placeholder source={module} />;
    return (
      <Notice severity="error">
        This part of the console did not load; the node may have been upgraded. Reload the page.
      </Notice>
    );
  };
}
