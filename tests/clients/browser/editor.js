// Reads and writes the text of a code editor.

export const pipelineEditor = (page) => page.getByRole("textbox", { name: "Text", exact: true });

/** Pastes over the whole text. `fill` would replace only the lines that are rendered. */
export async function setText(editor, text) {
  await editor.press("ControlOrMeta+a");
  await paste(editor, text);
}

export async function paste(editor, text) {
  await editor.evaluate((element, pasted) => {
    const clipboardData = new DataTransfer();
    clipboardData.setData("text/plain", pasted);
    element.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true, cancelable: true }));
  }, text);
}

/** For a short text: the editor renders only the lines near the screen. */
export function editorText(editor) {
  return editor.evaluate((element) => Array.from(element.querySelectorAll(".cm-line"), (line) => line.textContent).join("\n"));
}
