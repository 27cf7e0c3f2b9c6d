/** The requests and responses of `/trivet/v1/users`. POST and DELETE take `?name=NAME`, which the audit log records. */
import * as v from "valibot";
import { userSchema } from "./records.ts";

export const userRequestSchema = v.object({
  role: v.string(),
  /** Default: the role applies to the whole cluster. */
  namespace: v.optional(v.string()),
  /** Default: the token does not expire. */
  ttlSeconds: v.optional(v.number()),
  /** The administrator accepts what `rootAccessOf` describes. */
  allowsRoot: v.optional(v.boolean()),
});
export type UserRequest = v.InferOutput<typeof userRequestSchema>;

export const userListSchema = v.object({ users: v.array(userSchema) });

/** The bindings that someone else has created for the user's name. They apply to every user of that name. */
const otherBindings = v.array(v.string());

export const addedUserSchema = v.object({
  user: userSchema,
  token: v.string(),
  otherBindings,
  /** The level that the user's namespace enforces, if the role can create pods. */
  podSecurity: v.optional(v.string()),
});
export type AddedUser = v.InferOutput<typeof addedUserSchema>;

export const revokedUserSchema = v.object({ existed: v.boolean(), otherBindings });
export type RevokedUser = v.InferOutput<typeof revokedUserSchema>;
