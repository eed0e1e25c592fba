/** An URL without what may be secret in it: user, password, query, fragment. A path stays as it is. */
export function shownUrl(text: string): string {
  const url = URL.parse(text);
  if (url !== null && url.host !== "") return `${url.protocol}//${url.host}${url.pathname}`;
  return /^(?:\w+:)?\/(?!\/)/.test(text) || !/[@?#]|:\/\//.test(text) ? text : "the given URL";
}
