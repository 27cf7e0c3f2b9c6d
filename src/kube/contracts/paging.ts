/**
 * With this request header, a page of a list or of a `deletecollection` also ends after the object with which it reaches
 * that many stored bytes. It applies only together with `limit`. Other API servers ignore it.
 */
export const limitBytesHeader = "trivet-limit-bytes";
