// The CodeMirror integration, loaded when the first editor is shown. The editor is mounted in a
// shadow root, where the strict Content-Security-Policy allows its styles.
import { closeBrackets, closeBracketsKeymap, completionKeymap } from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { json, jsonParseLinter } from "@codemirror/lang-json";
import { bracketMatching, HighlightStyle, indentOnInput, syntaxHighlighting } from "@codemirror/language";
import { linter, lintKeymap } from "@codemirror/lint";
import { searchKeymap } from "@codemirror/search";
import { Compartment, EditorState, type Extension } from "@codemirror/state";
import { drawSelection, EditorView, highlightActiveLine, keymap, lineNumbers, placeholder } from "@codemirror/view";
import { tags } from "@lezer/highlight";

const editorTheme = EditorView.theme({
  "&": { backgroundColor: "var(--paper)", color: "var(--ink)", fontSize: "13px", maxHeight: "var(--editor-height, 480px)" },
  "&.cm-focused": { outline: "none" },
  ".cm-content": { fontFamily: "var(--mono)", caretColor: "var(--accent)" },
  ".cm-scroller": { fontFamily: "var(--mono)", overflow: "auto", minHeight: "var(--editor-least, 0)" },
  ".cm-cursor": { borderLeftColor: "var(--accent)" },
  ".cm-gutters": { backgroundColor: "transparent", color: "var(--muted)", border: "none" },
  ".cm-activeLine, .cm-activeLineGutter": { backgroundColor: "color-mix(in srgb, var(--accent) 7%, transparent)" },
  "&.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground, .cm-selectionBackground": { backgroundColor: "color-mix(in srgb, var(--accent) 25%, transparent)" },
  ".cm-tooltip": { backgroundColor: "var(--paper)", border: "1px solid var(--line)", borderRadius: "6px" },
  ".cm-tooltip-autocomplete ul li[aria-selected]": { backgroundColor: "var(--plain-soft)", color: "var(--ink)" },
  ".cm-panels": { backgroundColor: "var(--raised)", color: "var(--ink)" },
});

const colours = HighlightStyle.define([
  { tag: [tags.keyword, tags.operatorKeyword], color: "var(--chart-3)", fontWeight: "600" },
  { tag: [tags.string], color: "var(--code-string)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--code-number)" },
  { tag: [tags.propertyName, tags.typeName], color: "var(--accent)" },
  { tag: [tags.comment], color: "var(--muted)", fontStyle: "italic" },
]);

export interface MountedEditor {
  view: EditorView;
  /** Replaces the text if it differs. */
  set: (text: string) => void;
  /** Replaces the caller's extensions. */
  extend: (extensions: Extension) => void;
  end: () => void;
}

export interface EditorOptions {
  value: string;
  label: string;
  change: (text: string) => void;
  language?: "json" | "text";
  readOnly?: boolean;
  hint?: string;
  /** Additional languages, completion or key bindings. */
  extensions?: Extension;
}

export function mount(host: HTMLElement, g: EditorOptions): MountedEditor {
  const root = host.shadowRoot ?? host.attachShadow({ mode: "open" });
  const extra = new Compartment();
  const view = new EditorView({
    parent: root,
    root,
    state: EditorState.create({
      doc: g.value,
      extensions: [
        extra.of(g.extensions ?? []),
        lineNumbers(), history(), drawSelection(), indentOnInput(), bracketMatching(), closeBrackets(), highlightActiveLine(),
        keymap.of([...closeBracketsKeymap, ...defaultKeymap, ...searchKeymap, ...historyKeymap, ...completionKeymap, ...lintKeymap]),
        syntaxHighlighting(colours), editorTheme, EditorView.lineWrapping,
        EditorView.contentAttributes.of({ "aria-label": g.label, tabindex: "0" }),
        EditorState.readOnly.of(!!g.readOnly),
        g.hint ? placeholder(g.hint) : [],
        g.language === "json" ? [json(), linter(jsonParseLinter())] : [],
        EditorView.updateListener.of((u) => u.docChanged && g.change(u.state.doc.toString())),
      ],
    }),
  });
  return {
    view,
    set: (text) => {
      if (text !== view.state.doc.toString()) view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text } });
    },
    extend: (e) => view.dispatch({ effects: extra.reconfigure(e) }),
    end: () => view.destroy(),
  };
}
