/*
 * cli/json_text: prints a JSON string, for commands that print an object piece by piece. Whole terms go through hm_term_print.
 */
#ifndef HM_CLI_JSON_TEXT_H
#define HM_CLI_JSON_TEXT_H

/* Prints the text to standard output, quoted and escaped. */
void json_text_print(const char *text);

#endif
