/* Typed functions that take lists, for bench_lists.erl. bench_lists.cpp has the same in C++; keep the two alike. */
#include <hermod/native.h>

HM_LIST(strings, string)
HM_LIST(integers, int64)
HM_LIST(floats, double)
HM_STRUCT(address, "Shop.Address", (string, city), (string, street), (int, zip))
HM_STRUCT(line, "Shop.Line", (int64, id), (string, name), (double, price), (int, count))
HM_LIST(lines, line)
HM_STRUCT(order, "Shop.Order", (int64, id), (address, address), (lines, lines), (boolean, paid))
HM_LIST(orders, order)

HM_DEF(size, count_strings, (strings, all)) { return all.count; }
HM_DEF(size, count_integers, (integers, all)) { return all.count; }
HM_DEF(size, count_floats, (floats, all)) { return all.count; }
HM_DEF(size, count_orders, (orders, all)) { return all.count; }
HM_DEF(orders, echo_orders, (orders, all)) { return all; }
