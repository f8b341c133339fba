/* Stands for a host's own copy of OpenSSL, whose objects the system's libssl cannot use. */
#include <stdio.h>
#include <stdlib.h>

void *EVP_MD_CTX_new(void);

void *EVP_MD_CTX_new(void) {
    puts("the system's libssl has called the host's OpenSSL");
    exit(1);
}
