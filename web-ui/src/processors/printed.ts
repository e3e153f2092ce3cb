// What a plugin has printed in a preview or a test.

interface Line {
  level: string;
  message: string;
}

/** A run of equal lines is shown once, with its length. One mistake would otherwise fill the box. */
export function printedText(lines: Line[]): string {
  const runs: { text: string; count: number }[] = [];

  for (const { level, message } of lines) {
    const text = level === "info" ? message : `${level}: ${message}`;
    const last = runs.at(-1);
    if (last?.text === text) last.count += 1;
    else runs.push({ text, count: 1 });
  }
  return runs.map(({ text, count }) => (count === 1 ? text : `${text} (${count} times)`)).join("\n");
}
