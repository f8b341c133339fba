#include <hermod/native.h>
#include <hunspell/hunspell.h>
#include <unistd.h>

static Hunhandle *speller;
static const char *readable(const char *path) { if (access(path, R_OK)) hm_fail("cannot read %s", path); return path; }
HM_SETUP((string, affixes), (string, words)) { speller = Hunspell_create(readable(affixes), readable(words)); }
HM_DEF(boolean, correct, (string, word)) { return Hunspell_spell(speller, word); }
