/*
 * cli/check/machine: what the check needs of this machine: its address, the name in a certificate file, and a temporary epmd. These calls block.
 */
#ifndef HM_CLI_CHECK_MACHINE_H
#define HM_CLI_CHECK_MACHINE_H

#include <sys/types.h>

#include "cli/program/options.h"

enum { HOST_BYTES = 256 };

/* The address from which this machine reaches a host. Sends nothing to that host. */
bool machine_address_towards(const char *host, const struct settings *settings, char address[HOST_BYTES]);
/* Whether a host is localhost or a loopback address. */
bool machine_is_loopback(const char *host);
/* The first DNS name of the certificate in a PEM file. */
bool machine_certificate_name(const char *path, char name[HOST_BYTES]);
/* Starts epmd as a child process. Returns its pid, or 0. */
pid_t machine_start_epmd(const struct settings *settings);
/* 0 is allowed. */
void machine_stop_epmd(pid_t pid);

#endif
