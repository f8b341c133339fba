/* base/platform_audit: Linux's id of this architecture, or 0 if the sandbox does not support it. */
#ifndef HM_BASE_PLATFORM_AUDIT_H
#define HM_BASE_PLATFORM_AUDIT_H

#include <linux/audit.h>

#if defined __x86_64__ && defined __LP64__
#define PLATFORM_AUDIT_ARCH AUDIT_ARCH_X86_64
#elif defined __AARCH64EL__ && defined __LP64__
#define PLATFORM_AUDIT_ARCH AUDIT_ARCH_AARCH64
#elif defined __riscv && defined __LP64__
#define PLATFORM_AUDIT_ARCH AUDIT_ARCH_RISCV64
#else
#define PLATFORM_AUDIT_ARCH 0
#endif

#endif
