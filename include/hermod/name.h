/*
 * Names of processes, modules and scopes, as a user writes them in an option or a command.
 * Any thread may call this function.
 */
#ifndef HERMOD_NAME_H
#define HERMOD_NAME_H

#include <hermod/term.h>

#ifdef __cplusplus
extern "C" {
#endif

/*
 * Writes the atom that `size` bytes of `text` stand for into `name`, with a NUL. HM_ATOM_BYTES is enough for any atom.
 *
 *     MyApp.Store, Elixir.MyApp.Store    Elixir.MyApp.Store, because a capital letter begins an Elixir alias
 *     store, :store                      store
 *     :Store, 'Store', :"Store"          Store, because a colon or quotes make the name literal
 *
 * Returns HM_ENAME if the atom would be empty, have a NUL or more than 255 characters, or not fit into `capacity` bytes.
 */
HM_API int hm_name_parse(const char *text, size_t size, char *name, size_t capacity);

#ifdef __cplusplus
}
#endif

#endif
