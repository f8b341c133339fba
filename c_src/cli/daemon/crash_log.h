/*
 * cli/daemon/crash_log: writes a crash into the daemon's log: the signal, and a backtrace with the source lines of loaded code.
 *
 * The lines come from binutils' addr2line. Without that program or without debug information, a frame has its library, symbol and offset.
 */
#ifndef HM_CLI_DAEMON_CRASH_LOG_H
#define HM_CLI_DAEMON_CRASH_LOG_H

#include "cli/node/log_lines.h"

/* Call it once, on the main thread, before code is loaded. Copies the log's settings. finds_lines costs two file descriptors. */
void crash_log_watch(const struct log_lines *log, bool finds_lines);

#endif
