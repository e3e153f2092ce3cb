// Read a form, and split the path of its file.
import querystring from 'node:querystring';
import path from 'node:path';

export const inputs = [
  'file=%2Fup%2F..%2Fdocs%2Freport.final.pdf&tag=a&tag=b',
  'file=photos//cat+1.JPG&x=',
  'name=J%C3%BCrgen',
];

export function handle(text) {
  const q = querystring.parse(text);
  const file = path.normalize(q.file ?? '');
  return { fields: { ...q }, dir: path.dirname(file), ext: path.extname(file), base: path.basename(file, path.extname(file)) };
}
