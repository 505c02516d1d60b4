// CodeMirror, set up for YAML.
import "./adopted-styles";
import { defaultKeymap, history, historyKeymap, indentWithTab } from "@codemirror/commands";
import { yaml } from "@codemirror/lang-yaml";
import { foldGutter, foldKeymap, HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { search, searchKeymap } from "@codemirror/search";
import { Compartment, EditorState } from "@codemirror/state";
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { diffLines } from "diff";
import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";

const PLAIN = { background: "var(--background)", color: "var(--muted)", borderColor: "var(--border)" };
const EXTENSIONS = [
  yaml(),
  lineNumbers(),
  foldGutter(),
  history(),
  highlightSpecialChars(),
  search({ top: true }),
  // Otherwise an Escape that clears the selection would not let the next Tab leave.
  EditorView.domEventObservers({
    keydown: ({ key }, view) => void (key === "Escape" && view.setTabFocusMode(2000)),
  }),
  keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap, ...foldKeymap, indentWithTab]),
  EditorView.contentAttributes.of({
    tabindex: "0",
    "aria-label": "YAML",
    "aria-description": "To leave, press Escape, then Tab.",
  }),
  syntaxHighlighting(
    HighlightStyle.define([
      { tag: tags.propertyName, color: "var(--accent)" },
      { tag: tags.string, color: "var(--ok)" },
      { tag: [tags.comment, tags.meta], color: "var(--muted)" },
      { tag: [tags.labelName, tags.typeName], color: "var(--warning)" },
    ]),
  ),
  EditorView.theme({
    "&": { minWidth: "0", minHeight: "0" },
    "&.cm-focused": { outline: "none" },
    ".cm-scroller": { font: "12.5px / 1.5 var(--monospace)" },
    ".cm-content": { caretColor: "var(--text)" },
    ".cm-gutters, .cm-panels, .cm-foldPlaceholder": PLAIN,
    ".cm-button, .cm-textfield": { background: "var(--surface)", fontSize: "inherit", borderRadius: "6px" },
    ".cm-search label": { display: "inline-flex", verticalAlign: "middle" },
  }),
];
const access = new Compartment();

/** Changes only the lines that differ, which keeps the scroll position, the selection and folds. */
function setText(view: EditorView, text: string): void {
  const old = view.state.doc.toString();
  if (old === text) return;
  let end = 0;
  const changes = diffLines(old, text, { maxEditLength: 200 })?.flatMap(({ added, removed, value }) => {
    const from = end;
    if (!added) end += value.length;
    return added || removed ? { from, to: end, insert: added ? value : "" } : [];
  });
  view.dispatch({ changes: changes ?? { from: 0, to: old.length, insert: text } });
}

interface YamlEditorProps {
  text: string;
  readOnly: boolean;
  hidden?: boolean;
  /** With it, the editor takes the focus when it appears. */
  onChange?(text: string): void;
}

export function YamlEditor(props: YamlEditorProps): VNode {
  const { text, readOnly, hidden } = props;
  const parent = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView>(undefined);
  const latest = useRef(props);
  latest.current = props;
  useLayoutEffect(() => {
    const listener = EditorView.updateListener.of(({ docChanged, state }) => {
      if (docChanged) latest.current.onChange?.(state.doc.toString());
    });
    view.current = new EditorView({
      parent: parent.current as HTMLElement,
      doc: latest.current.text,
      extensions: [EXTENSIONS, access.of([]), listener],
    });
    return () => view.current?.destroy();
  }, []);
  useLayoutEffect(() => view.current && setText(view.current, text), [text]);
  useLayoutEffect(
    () => view.current?.dispatch({ effects: access.reconfigure(EditorState.readOnly.of(readOnly)) }),
    [readOnly],
  );
  useLayoutEffect(() => {
    if (!hidden && latest.current.onChange) view.current?.focus();
  }, [hidden]);
  return <div ref={parent} class="card pane editor" hidden={hidden} />;
}
