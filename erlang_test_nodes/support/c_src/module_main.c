/* A program around hm_main. It runs the servers of the module that $TEST_MODULE names, as `hermod start --load` does. */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>

#include <hermod/hermod.h>

int main(int argc, char **argv) {
    void *module = dlopen(getenv("TEST_MODULE"), RTLD_NOW);
    hm_load_function *load = module ? (hm_load_function *)dlsym(module, "hermod_load") : NULL;
    if (load)
        return hm_main(argc, argv, load);
    fprintf(stderr, "TEST_MODULE: %s\n", dlerror());
    return 2;
}
