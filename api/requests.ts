/** Derives from the table in routes.ts which paths a client may request, what it sends and what it receives. */
import type { ApiRoutes, OperationId } from "./routes.ts";

export type HttpMethod = "GET" | "POST" | "PUT" | "DELETE";

export type MethodOf<I extends OperationId> =
  ApiRoutes[I]["route"] extends `${infer Method extends HttpMethod} ${string}` ? Method : never;

/** The path as the server declares it, such as `/v1/operations/:id`. */
export type PathPatternOf<I extends OperationId> = ApiRoutes[I]["route"] extends `${HttpMethod} ${infer Pattern}`
  ? Pattern
  : never;

type FillParameters<Pattern> = Pattern extends `${infer Head}:${string}/${infer Tail}`
  ? `${Head}${string}/${FillParameters<Tail>}`
  : Pattern extends `${infer Head}:${string}`
    ? `${Head}${string}`
    : Pattern & string;

export type QueryString = "" | `?${string}`;

/** The paths of an operation, with any parameters but without a query string. */
export type BasePathOf<I extends OperationId> = FillParameters<PathPatternOf<I>>;

/** The paths that request an operation, with any parameters and any query string. */
export type PathOf<I extends OperationId> = `${BasePathOf<I>}${QueryString}`;

/** The operations whose entry in the table has the given shape. */
export type OperationsWith<Shape> = { [I in OperationId]: ApiRoutes[I] extends Shape ? I : never }[OperationId];

type OperationsByMethod = { [Method in HttpMethod]: OperationsWith<{ route: `${Method} ${string}` }> };

/** The POST operations that take no request body. */
export type BodilessPost = Exclude<OperationsByMethod["POST"], OperationsWith<{ body: unknown }>>;

/** Every path that supports the method. */
export type ApiPath<Method extends HttpMethod> = PathOf<OperationsByMethod[Method]>;

/** The operation that a request selects. */
export type OperationAt<Method extends HttpMethod, Path> = {
  [I in OperationsByMethod[Method]]: Path extends PathOf<I> ? I : never;
}[OperationsByMethod[Method]];

/** A value before `JSON.stringify`, which omits the optional properties that are undefined. */
export type Serializable<T> = T extends object
  ? { readonly [Key in keyof T]: Serializable<T[Key]> | (undefined extends T[Key] ? undefined : never) }
  : T;

/** The JSON request body of an operation. An operation that declares none takes an empty object. */
export type BodyOf<I extends OperationId> = I extends OperationId
  ? ApiRoutes[I] extends { body: infer Body }
    ? Serializable<Body>
    : Readonly<Record<string, never>>
  : never;

/** The JSON body of an operation's success response. It is unknown if the operation has no JSON response. */
export type ResponseOf<I extends OperationId> =
  I extends OperationsWith<{ 200: unknown } | { 202: unknown }>
    ? ApiRoutes[I][keyof ApiRoutes[I] & (200 | 202)]
    : unknown;

export type BodyAt<Method extends HttpMethod, Path> = BodyOf<OperationAt<Method, Path>>;
export type ResponseAt<Method extends HttpMethod, Path> = ResponseOf<OperationAt<Method, Path>>;
