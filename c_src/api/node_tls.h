/* api/node_tls: checks the TLS options of a node, and loads its certificates. Only hm_node_new calls it. */
#ifndef HM_API_NODE_TLS_H
#define HM_API_NODE_TLS_H

#include <hermod/hermod.h>

struct log;
struct tls;

/* Borrows log. *tls stays NULL if TLS is off. The caller frees it, also after an error. HM_EINVAL, HM_ESYSTEM, HM_ENOMEM; why may be NULL. */
int node_tls_new(const struct hm_options *options, const struct log *log, struct tls **tls, char *why, size_t capacity);

#endif
