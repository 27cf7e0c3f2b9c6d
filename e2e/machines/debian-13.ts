/** `npm run machines` on Debian 13. */
import { describeLife } from "./life.ts";

describeLife(13);
