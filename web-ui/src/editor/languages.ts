// The editor's languages. A pipeline is YAML with JavaScript in the values of `script` and `code`.
import { javascript, javascriptLanguage } from "@codemirror/lang-javascript";
import { yamlLanguage } from "@codemirror/lang-yaml";
import { indentService } from "@codemirror/language";
import { EditorState } from "@codemirror/state";
import { type Input, type NestedParse, parseMixed, type SyntaxNodeRef } from "@lezer/common";
import { completeField, completePath } from "./fieldCompletion";
import { pipelineIndentation } from "./indentation";
import { isCode, placeAfter } from "./outline";
import { indentPastedCode } from "./pasting";
import { completePipeline } from "./pipelineCompletion";
import { completeGlobal, completeSdk } from "./scriptCompletion";

const scriptSupport = [javascript().support, [completeSdk, completeGlobal].map((autocomplete) => javascriptLanguage.data.of({ autocomplete }))];

export const LANGUAGES = {
  text: [],
  javascript: [javascriptLanguage, scriptSupport],
  pipeline: [
    yamlLanguage.configure({ wrap: parseMixed(nestedScript) }),
    scriptSupport,
    indentService.of(pipelineIndentation),
    indentPastedCode,
    EditorState.languageData.of(() => [completePipeline, completeField, completePath].map((autocomplete) => ({ autocomplete }))),
  ],
};

function nestedScript({ name, node }: SyntaxNodeRef, input: Input): NestedParse | null {
  if (name !== "BlockLiteralContent" && name !== "Literal") return null;

  // The key is checked first, because finding the path reads all text above.
  const pair = name === "Literal" ? node.parent : node.parent?.parent;
  const key = pair?.getChild("Key");
  if (!key || !["script", "code"].includes(input.read(key.from, key.to))) return null;

  return isCode(placeAfter(`${input.read(0, key.to)}:`).path) ? { parser: javascriptLanguage.parser } : null;
}
