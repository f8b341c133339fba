/* A program around hm_main. */
#include <hermod/hermod.h>

int main(int argc, char **argv) {
    return hm_main(argc, argv, NULL);
}
