// Components that are downloaded on first use. Each imports views/pages.ts, which imports main.tsx, so
// that the bundler puts shared code into those two files instead of one for each combination of users.
import type { FunctionComponent } from "preact";
import { useLoad } from "../api/hooks";
import { Notice, Placeholder } from "./basics";

export function lazy<P extends object>(
  load: () => Promise<{ default: FunctionComponent<P> }>,
): FunctionComponent<P> {
  let Loaded: FunctionComponent<P> | undefined;
  return function Lazy(props) {
    const module = useLoad("", load);
    Loaded ??= module.data?.default;
    if (Loaded) return <Loaded {...props} />;
    if (module.loading) return <Placeholder source={module} />;
    return (
      <Notice severity="error">
        This part of the console did not load; the node may have been upgraded. Reload the page.
      </Notice>
    );
  };
}

type Pages = typeof import("../views/pages");

export function lazyPage<Name extends keyof Pages>(name: Name): Pages[Name] {
  const load = async (): Promise<{ default: FunctionComponent }> => ({
    default: (await import("../views/pages"))[name] as FunctionComponent,
  });
  return lazy(load) as Pages[Name];
}
