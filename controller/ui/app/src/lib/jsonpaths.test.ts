import { expect, test } from "vitest";
import { keyText, mergePaths, nextPaths, partialPathAt, pathExpression } from "./jsonpaths";

const paths = mergePaths([
  ["doc", "$", "object", 10, 1],
  ["doc", "$.user", "object", 8, 1],
  ["doc", "$.user.id", "number", 4, 5],
  ["doc", "$.user.id", "string", "1", "3"],
  ["doc", "$.user['it's a.b']", "null", 1, 1],
]);

test("the types of a path are merged", () => {
  expect(paths[1]).toMatchObject({ types: ["number", "string"], rows: 5, frequency: 0.5, firstSeen: 3 });
  expect(pathExpression(paths[2]!)).toBe(`"doc"->'user'->>'it''s a.b'`);
});

test.each([
  ["SELECT doc->", ["'user'"]],
  [`SELECT doc->>'x', e."doc" -> 'user' ->> 'i`, ["id'", "it''s a.b'"]],
  ["SELECT DOC['user']['", ["id'", "it''s a.b'"]],
  ["SELECT doc #>> '{user, i", ["id", `"it''s a.b"`]],
  ["SELECT other->", []],
  ["SELECT doc->>'user' = 'a", undefined],
  ["SELECT doc->'user'", undefined],
])("completions of %s", (text, want) => {
  const at = partialPathAt(text);
  expect(at && nextPaths(at, paths).map((p) => keyText(at, p.keys.at(-1)!))).toEqual(want);
});
