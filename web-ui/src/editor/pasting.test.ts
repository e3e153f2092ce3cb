import { EditorState } from "@codemirror/state";
import { expect, it } from "vitest";
import { indentPastedCode } from "./pasting";

const HEAD = "steps:\n- script: |";

function pasted(marked: string, insert: string, userEvent = "input.paste"): string {
  const state = EditorState.create({ doc: marked.replace("‸", ""), extensions: indentPastedCode });
  return state.update({ changes: { from: marked.indexOf("‸"), insert }, userEvent }).newDoc.toString();
}

it.each([
  ["\n    ‸\nto: b", "f({\n  a: 1\n\n});", "\n    f({\n      a: 1\n\n    });\nto: b"],
  ["\n    a;\n‸to: b", "// b: c\r\nd;\r\n", "\n    a;\n    // b: c\n    d;\nto: b"],
  ["\n    {\n      ‸", "\tif (a) {\n\t\tb;\n\t}", "\n    {\n      if (a) {\n      \tb;\n      }"],
  ["\n    a = ‸;", "[\n  1,\n]", "\n    a = [\n      1,\n    ];"],
  ["\n    ‸c;", "a;\nb;\n", "\n    a;\n    b;\n    c;"],
  ["\n    f({\n      ‸", 'name: "a",\nbegin: () => 0', '\n    f({\n      name: "a",\n      begin: () => 0'],
  ["‸", "a;\nb;", "\n    a;\n    b;"],
  ["\n‸", "  a;\nb;", "\n    a;\n    b;"],
  ["\n    a;\n‸", "b;", "\n    a;\n    b;"],
])("code stays in its block: %j with %j", (before, text, after) => {
  expect(pasted(HEAD + before, text)).toBe(HEAD + after);
  expect(pasted(HEAD + before, text, "input.drop")).toBe(HEAD + after);
});

it.each([
  ["\n    a;\n‸", "- script: |\n    b;\n"],
  ["\n    a;\n‸", "to: b\nstart: latest"],
  ["\n    a;\n‸", "# why\nto: b"],
  ["\n    ‸", "a;\n    b;\nto: b"],
  ["\n    a;\n    ‸", "if (a) {\n      b;\n    }"],
  ["\n    {\n‸    }", "      a;\n"],
  ["\n    a;\n- map:\n    code: |\n      ‸", "a;\nb;"],
])("YAML and code that fits are left alone: %j with %j", (before, text) => {
  expect(pasted(HEAD + before, text)).toBe(HEAD + before.replace("‸", text));
});
