/**
 * Masks secrets in text: known secrets in every encoding that programs print them in, and anything that matches a
 * secret pattern.
 */

export type SecretMasker = (text: string) => string;

export const SECRET_PLACEHOLDER = "<secret>";
/** A shorter value can occur in other words by chance, so it is masked only where its field name precedes it. */
const MIN_SECRET_LENGTH = 4;
/** The minimum length at which one line of a secret, or a fragment of its base64, is searched for. */
const MIN_FRAGMENT_LENGTH = 8;

/** In each pattern, the first group is kept and the rest is masked. No pattern has nested quantifiers. */
const SECRET_PATTERNS: readonly RegExp[] = [
  /(-----BEGIN [A-Z ]{0,30}PRIVATE KEY-----)[^-]*/g,
  // This matches one line of a PEM key, which the journal stores as a separate entry.
  /^()(?=.{0,63}[A-Z])(?=.{0,63}[a-z])[A-Za-z0-9+/]{64}(?:[A-Za-z0-9+/]{6})?$/gm,
  // The URL of a document is as sensitive as the document itself.
  /(\bcorium\.config=\\{0,3}"?(?:\w{1,10}:\/\/[^\s/@"]{1,260}\/)?)(?!\w{1,10}:\/\/[^\s/@"]{1,260}(?:\s|$))[^\s"]+/g,
  /(\bsystemd\.set_credential(?:_binary)?=[^\s:]{1,100}:)\S+/g,
  /(\bAuthorization\\{0,7}"? ?[:=] ?\[?\\{0,7}"?(?:Basic|Bearer) )[^\s"\\]+/gi,
  /(:\/\/)[^\s/"]{1,1024}(?=@)/g,
  /([?&](?:[\w-]{0,30}(?:signature|credential|key|auth)|sig)=)[^\s&"\\]+/gi,
  /(\b(?:Bearer|Basic) )(?=[a-z]{0,64}[A-Z0-9])[\w.~+/=-]{8,}/g,
  /((?:password|passwd|passphrase|token|(?<=[\w"])secret|auth_?pass|(?:api|access|secret|private|preshared)[_-]?key)(?:=|\\{0,7}": ?)\\{0,7}")(?!<secret|,\\{0,7}")[^"]*[^"\\]/gi,
  // An unquoted value ends at a space, or at the quote that closes the string around it, as in a JSON list of arguments.
  /((?:password|passwd|passphrase|token|auth_?pass|(?:api|access|secret|private|preshared)[_-]?key|[_.]secret)=|\bauth_pass |\bauthPass: )(?!"?<secret|\\{0,7}"(?:[\s<]|,\\{0,7}"))[^\s&]+?(?=[\s&]|$|\\{0,7}"(?:,\\{0,7}"|[\]}]{1,9}(?:[\s,]|\\{0,7}"|$)|\s|$))/gi,
  // These match a Kubernetes bootstrap token, a k0s join token (gzip in base64), a service account token and an age
  // key.
  /(\b[a-z0-9]{6}\.)(?=[a-z]{0,15}\d)(?![0-9a-f]{16})[a-z0-9]{16}(?![\w.-])/g,
  /()\bH4sI[A-Za-z0-9+/=]{40,}/g,
  /()(?<![\w-])eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]+/g,
  /()\bAGE-SECRET-KEY-1\w+/g,
  // This matches the recovery key of an encrypted volume.
  /()\b[cbdefghijklnrtuv]{8}(?:-[cbdefghijklnrtuv]{8}){7}\b/g,
];

export function createSecretMask(secrets: Iterable<string>): SecretMasker {
  const forms = new Set([...secrets].flatMap(encodedForms).filter(({ length }) => length >= MIN_SECRET_LENGTH));
  // Indexing by prefix allows a single pass over the text, however many secrets there are.
  const formsByPrefix = Map.groupBy(forms, (form) => prefixHashAt(form, 0));
  const maskKnownSecrets = (text: string): string => {
    let output = "";
    /** The text is processed up to this offset. Secrets may overlap. */
    let handledUpTo = 0;
    for (let at = 0; at + MIN_SECRET_LENGTH <= text.length; at += 1) {
      for (const form of formsByPrefix.get(prefixHashAt(text, at)) ?? NONE) {
        if (at + form.length <= handledUpTo || !text.startsWith(form, at)) continue;
        if (at >= handledUpTo) output += text.slice(handledUpTo, at) + SECRET_PLACEHOLDER;
        handledUpTo = at + form.length;
      }
    }
    return output + text.slice(handledUpTo);
  };
  return (text) =>
    SECRET_PATTERNS.reduce((rest, pattern) => rest.replace(pattern, `$1${SECRET_PLACEHOLDER}`), maskKnownSecrets(text));
}

const NONE: readonly string[] = [];

const prefixHashAt = (text: string, at: number): number =>
  (text.charCodeAt(at) << 21) ^
  (text.charCodeAt(at + 1) << 14) ^
  (text.charCodeAt(at + 2) << 7) ^
  text.charCodeAt(at + 3);

function encodedForms(secret: string): readonly string[] {
  const whole = secret.trim().toWellFormed();
  if (whole.length < MIN_SECRET_LENGTH) return [];
  // The journal stores each line of a multi-line secret as a separate entry.
  const lines = whole
    .split(/\s*\n\s*/)
    .filter((line) => line.length >= MIN_FRAGMENT_LENGTH && !line.startsWith("-----"));
  const texts = [...new Set([whole, ...lines])];
  return [
    ...texts.flatMap((text) => [...quotedForms(text), ...urlEncodedForms(text)]),
    ...base64AndHexForms(Buffer.from(whole)),
  ];
}

/**
 * A secret can be quoted up to three times, because k0s quotes program output that already has nested quotes. Go's JSON
 * also escapes HTML characters.
 */
function quotedForms(text: string): readonly string[] {
  const quote = (inner: string): string => JSON.stringify(inner).slice(1, -1);
  const goEscaped = quote(text).replace(/[<>&]/g, (character) => `\\u00${character.charCodeAt(0).toString(16)}`);
  const quoted = [quote(text), goEscaped].flatMap((once) => [once, quote(once), quote(quote(once))]);
  return [text, text.replaceAll("'", "''"), ...quoted];
}

function urlEncodedForms(text: string): readonly string[] {
  const usual = encodeURIComponent(text);
  const strict = usual.replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`);
  const formEncoded = [strict.replaceAll("%20", "+"), new URLSearchParams({ "": text }).toString().slice(1)];
  return [usual, strict, encodeURI(text), ...formEncoded].flatMap((form) => [
    form,
    form.replace(/%../g, (escape) => escape.toLowerCase()),
  ]);
}

/**
 * A secret inside a longer text such as `user:password` has three possible base64 forms, and the edge characters depend
 * on the neighboring bytes.
 */
function base64AndHexForms(bytes: Buffer): readonly string[] {
  const embedded = [0, 1, 2].map((before) =>
    Buffer.concat([Buffer.alloc(before), bytes])
      .toString("base64")
      .slice(Math.ceil((before * 4) / 3), Math.floor(((before + bytes.length) * 4) / 3)),
  );
  const base64 = [bytes.toString("base64"), ...embedded].filter(({ length }) => length >= MIN_FRAGMENT_LENGTH);
  const forUrls = base64.flatMap((form) => [form.replaceAll("+", "-").replaceAll("/", "_"), encodeURIComponent(form)]);
  return [...base64, ...forUrls, bytes.toString("hex")];
}
