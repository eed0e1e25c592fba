/** Text without secrets: those that are known, in each form that programs print them in, and what looks like one. Pure. */

export type Mask = (text: string) => string;

export const MASKED = "<secret>";
/** A shorter value stands in other words by chance: it is masked only where its name stands before it. */
const SHORTEST = 4;
/** A piece of a secret, or of its base64, is looked for from this length on. */
const SHORTEST_PIECE = 8;

/** What stays is the first group, what goes is the rest. None has a repetition within a repetition. */
const LOOKALIKES: readonly RegExp[] = [
  /(-----BEGIN [A-Z ]{0,30}PRIVATE KEY-----)[^-]*/g,
  // A line of such a key, which the journal has as a line of its own.
  /^()(?=.{0,63}[A-Z])(?=.{0,63}[a-z])[A-Za-z0-9+/]{64}(?:[A-Za-z0-9+/]{6})?$/gm,
  // The address of a document is as good as the document.
  /(\bcorium\.config=\\{0,3}"?(?:\w{1,10}:\/\/[^\s/@"]{1,260}\/)?)(?!\w{1,10}:\/\/[^\s/@"]{1,260}(?:\s|$))[^\s"]+/g,
  /(\bsystemd\.set_credential(?:_binary)?=[^\s:]{1,100}:)\S+/g,
  /(\bAuthorization\\{0,7}"? ?[:=] ?\[?\\{0,7}"?(?:Basic|Bearer) )[^\s"\\]+/gi,
  /(:\/\/)[^\s/"]{1,1024}(?=@)/g,
  /([?&](?:[\w-]{0,30}(?:signature|credential|key|auth)|sig)=)[^\s&"\\]+/gi,
  /(\b(?:Bearer|Basic) )(?=[a-z]{0,64}[A-Z0-9])[\w.~+/=-]{8,}/g,
  /((?:password|passwd|passphrase|token|(?<=[\w"])secret|auth_?pass|(?:api|access|secret|private|preshared)[_-]?key)(?:=|\\{0,7}": ?)\\{0,7}")(?!<secret|,\\{0,7}")[^"]*[^"\\]/gi,
  // An unquoted value ends at a space, or at the quote that closes the string around it, as in a JSON list of arguments.
  /((?:password|passwd|passphrase|token|auth_?pass|(?:api|access|secret|private|preshared)[_-]?key|[_.]secret)=|\bauth_pass |\bauthPass: )(?!"?<secret|\\{0,7}"(?:[\s<]|,\\{0,7}"))[^\s&]+?(?=[\s&]|$|\\{0,7}"(?:,\\{0,7}"|[\]}]{1,9}(?:[\s,]|\\{0,7}"|$)|\s|$))/gi,
  // A token of Kubernetes to join with, one of k0s (gzip in base64), one of a service account, a key of age.
  /(\b[a-z0-9]{6}\.)(?=[a-z]{0,15}\d)(?![0-9a-f]{16})[a-z0-9]{16}(?![\w.-])/g,
  /()\bH4sI[A-Za-z0-9+/=]{40,}/g,
  /()(?<![\w-])eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]+/g,
  /()\bAGE-SECRET-KEY-1\w+/g,
  // The recovery key of a volume.
  /()\b[cbdefghijklnrtuv]{8}(?:-[cbdefghijklnrtuv]{8}){7}\b/g,
];

export function maskOf(secrets: Iterable<string>): Mask {
  const forms = new Set([...secrets].flatMap(formsOf).filter(({ length }) => length >= SHORTEST));
  // One pass over the text, however many there are.
  const byBeginning = Map.groupBy(forms, (form) => beginningAt(form, 0));
  const withoutKnown = (text: string): string => {
    let kept = "";
    /** Up to here the text is dealt with; secrets may overlap. */
    let done = 0;
    for (let at = 0; at + SHORTEST <= text.length; at += 1) {
      for (const form of byBeginning.get(beginningAt(text, at)) ?? NONE) {
        if (at + form.length <= done || !text.startsWith(form, at)) continue;
        if (at >= done) kept += text.slice(done, at) + MASKED;
        done = at + form.length;
      }
    }
    return kept + text.slice(done);
  };
  return (text) => LOOKALIKES.reduce((rest, pattern) => rest.replace(pattern, `$1${MASKED}`), withoutKnown(text));
}

const NONE: readonly string[] = [];

const beginningAt = (text: string, at: number): number =>
  (text.charCodeAt(at) << 21) ^
  (text.charCodeAt(at + 1) << 14) ^
  (text.charCodeAt(at + 2) << 7) ^
  text.charCodeAt(at + 3);

function formsOf(secret: string): readonly string[] {
  const whole = secret.trim().toWellFormed();
  if (whole.length < SHORTEST) return [];
  // The journal has each line by itself.
  const lines = whole.split(/\s*\n\s*/).filter((line) => line.length >= SHORTEST_PIECE && !line.startsWith("-----"));
  const texts = [...new Set([whole, ...lines])];
  return [...texts.flatMap((text) => [...quotings(text), ...inUrls(text)]), ...encodings(Buffer.from(whole))];
}

/** k0s quotes what a program has quoted of a quotation; Go's JSON also escapes the characters of HTML. */
function quotings(text: string): readonly string[] {
  const quote = (inner: string): string => JSON.stringify(inner).slice(1, -1);
  const ofGo = quote(text).replace(/[<>&]/g, (character) => `\\u00${character.charCodeAt(0).toString(16)}`);
  const quoted = [quote(text), ofGo].flatMap((once) => [once, quote(once), quote(quote(once))]);
  return [text, text.replaceAll("'", "''"), ...quoted];
}

function inUrls(text: string): readonly string[] {
  const usual = encodeURIComponent(text);
  const strict = usual.replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`);
  const ofForms = [strict.replaceAll("%20", "+"), new URLSearchParams({ "": text }).toString().slice(1)];
  return [usual, strict, encodeURI(text), ...ofForms].flatMap((form) => [
    form,
    form.replace(/%../g, (escape) => escape.toLowerCase()),
  ]);
}

/** Within a longer text, as `user:password` is, base64 has three forms, and its edges depend on the neighbours. */
function encodings(bytes: Buffer): readonly string[] {
  const within = [0, 1, 2].map((before) =>
    Buffer.concat([Buffer.alloc(before), bytes])
      .toString("base64")
      .slice(Math.ceil((before * 4) / 3), Math.floor(((before + bytes.length) * 4) / 3)),
  );
  const base64 = [bytes.toString("base64"), ...within].filter(({ length }) => length >= SHORTEST_PIECE);
  const forUrls = base64.flatMap((form) => [form.replaceAll("+", "-").replaceAll("/", "_"), encodeURIComponent(form)]);
  return [...base64, ...forUrls, bytes.toString("hex")];
}
