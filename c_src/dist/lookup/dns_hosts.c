/* Reads /etc/hosts. Newer releases of c-ares index the whole file for each look-up, and mix the addresses of lines that share an alias. */
#include "dist/lookup/dns.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

struct hosts_entry {
    char *address;
    const char *canonical_name;
};

/* Returns whether the line has the name. The entry points into the line. */
static bool hosts_read_line(char *line, const char *wanted, struct hosts_entry *entry) {
    static const char WHITESPACE[] = " \t\r\n";
    char *rest = NULL;
    line[strcspn(line, "#")] = '\0';
    entry->address = strtok_r(line, WHITESPACE, &rest);
    const char *name = entry->canonical_name = entry->address ? strtok_r(NULL, WHITESPACE, &rest) : NULL;
    while (name && strcasecmp(name, wanted) != 0)
        name = strtok_r(NULL, WHITESPACE, &rest);
    return name != NULL;
}

/* Turns 010.000.000.001 into 10.0.0.1, which inet_pton accepts. */
static const char *hosts_strip_zeros(char *address) {
    char *end = address;
    for (const char *at = address; *at; at++)
        if (*at != '0' || !isdigit((unsigned char)at[1]) || (end > address && end[-1] != '.'))
            *end++ = *at;
    *end = '\0';
    return address;
}

static void hosts_search(const char *wanted, bool wants_name, dns_each *each, void *arg) {
    FILE *file = fopen("/etc/hosts", "re");
    char *line = NULL;
    struct hosts_entry entry;
    if (!file)
        return;
    for (size_t capacity = 0; getline(&line, &capacity, file) > 0;) {
        if (!hosts_read_line(line, wanted, &entry))
            continue;
        each(arg, wants_name ? entry.canonical_name : hosts_strip_zeros(entry.address));
        if (wants_name)
            break;
    }
    free(line);
    fclose(file);
}

void dns_read_hosts(const char *name, dns_each *each, void *arg) {
    hosts_search(name, false, each, arg);
}

void dns_read_canonical_name(const char *alias, dns_each *found, void *arg) {
    hosts_search(alias, true, found, arg);
}
