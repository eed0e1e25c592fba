/** Names why a bucket, or a web server in front of it, refuses requests. Corium's own client and restic share these. */
import { appError } from "./app-error.ts";

export const ARCHIVED_OBJECT_ERROR = appError("archived", "the object is in an archive storage class", {
  hint: "remove the bucket's lifecycle rule that archives objects, and move them back to the standard storage class",
});

export const UPLOAD_LIMIT_ERROR = appError("s3", "the upload exceeds the size limit of the store or of its proxy", {
  hint: "raise that limit; in nginx, set client_max_body_size to 0",
});

export const NOT_S3_ERROR = appError("s3", "the server is not an S3 API", {
  hint: "check the host and port in backup.s3.endpoint; a store's web console has another port than its API",
});

export const REDIRECT_HINT = "set backup.s3.endpoint to the store's own URL, because redirects are not followed";
