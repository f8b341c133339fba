#include <hermod/native.h>

#include "work.h"

HM_DEF(boolean, can_open, (string, path), (int, flags)) { return work_is_open(open(path, flags)); }
HM_DEF(boolean, has_sockets) { return work_has_sockets(); }
HM_DEF(boolean, has_temporary_files) { return work_has_temporary_files(); }
HM_DEF(int, leak, (int, mib)) { return work_leak(mib); }
HM_DEF(int, os_pid) { return getpid(); }
HM_DEF(int, crash) { return raise(SIGSEGV); }
