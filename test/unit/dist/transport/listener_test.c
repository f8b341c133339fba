/* Tests local sockets. The suites test network sockets. */
#include "unit/dist/dist_cmocka.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "dist/transport/listener.h"
#include "support/dist_pair.h"

static bool b_has_a_stranger(struct pair *pair) {
    return pair->b.dist.half_open > 0;
}

/* name: as in a sockaddr_un. */
static void reaches(struct pair *pair, const char *address, const char *name, size_t size) {
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    struct listener *listener = NULL;
    memcpy(to.sun_path, name, size);
    assert_int_equal(listener_open(&pair->b.dist, address, 0, 0, &listener), 0);
    assert_int_equal(listener_port(listener), 0);
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&to, (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size)), 0);
    assert_true(pair_until(pair, b_has_a_stranger));
    close(fd);
    listener_close(listener);
    pair_settle(pair);
}

static void listens_on_local_sockets(void **state) {
    struct pair *pair = pair_new();
    char address[128], name[64], path[64];
    (void)state;
    int size = snprintf(name, sizeof name, "-hermod-test-%ld", (long)getpid());
    snprintf(address, sizeof address, "unix:@%s", name + 1);
    name[0] = '\0';
    reaches(pair, address, name, (size_t)size);

    size = snprintf(path, sizeof path, "/tmp/hermod-test-%ld", (long)getpid());
    snprintf(address, sizeof address, "unix:%s", path);
    reaches(pair, address, path, (size_t)size + 1);
    unlink(path);
    pair_free(pair);
}

static void refuses_names_that_do_not_fit(void **state) {
    struct pair *pair = pair_new();
    struct listener *listener = NULL;
    char address[256] = "unix:@";
    (void)state;
    assert_int_equal(listener_open(&pair->b.dist, "unix:", 0, 0, &listener), HM_ESYSTEM);
    memset(address + strlen(address), 'x', 200);
    assert_int_equal(listener_open(&pair->b.dist, address, 0, 0, &listener), HM_ESYSTEM);
    assert_int_equal(errno, ENAMETOOLONG);
    assert_null(listener);
    pair_free(pair);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(listens_on_local_sockets),
        cmocka_unit_test(refuses_names_that_do_not_fit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
