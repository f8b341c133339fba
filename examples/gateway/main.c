/* main has its own file, so that the unit test can link the server. */
#include "gateway.h"

int main(int argc, char **argv) { return hm_main(argc, argv, hermod_load); }
