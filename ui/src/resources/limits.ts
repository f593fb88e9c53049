// Sizes and intervals of the Resources area.

/** Configuration changes rarely, and the user's own writes refresh a list at once. */
export const POLL_MS = 10_000;
/** More suggestion buttons would hide the field that they belong to. */
export const SUGGESTIONS_MAX = 8;
/** The rows of one table of a plan; `rialto plan` prints them all. */
export const PLAN_ROWS_MAX = 10;
/** A pause in typing, after which the text is checked or previewed. */
export const TYPING_PAUSE_MS = 300;
