/** `npm run machines` on Debian 12. */
import { describeLife } from "./life.ts";

describeLife(12);
