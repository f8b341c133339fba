// The functions of bench_lists.c, with the containers of C++.
#include <hermod/native.hpp>

struct Address {
    std::string city, street;
    int zip;
};
struct Line {
    int64_t id;
    std::string name;
    double price;
    int count;
};
struct Order {
    int64_t id;
    Address address;
    std::vector<Line> lines;
    bool paid;
};
HM_STRUCT(Address, "Shop.Address", city, street, zip)
HM_STRUCT(Line, "Shop.Line", id, name, price, count)
HM_STRUCT(Order, "Shop.Order", id, address, lines, paid)

size_t count_strings(const std::vector<std::string> &all) { return all.size(); }
size_t count_views(const std::vector<std::string_view> &all) { return all.size(); }
size_t count_integers(const std::vector<int64_t> &all) { return all.size(); }
size_t count_floats(const std::vector<double> &all) { return all.size(); }
size_t count_orders(const std::vector<Order> &all) { return all.size(); }
std::vector<Order> echo_orders(std::vector<Order> all) { return all; }
// Takes no list, and so shows what the strings' allocations cost by themselves.
size_t make_strings(size_t count, std::string_view each) { return std::vector<std::string>(count, std::string(each)).size(); }
HM_EXPORT(make_strings)
HM_EXPORT(count_strings)
HM_EXPORT(count_views)
HM_EXPORT(count_integers)
HM_EXPORT(count_floats)
HM_EXPORT(count_orders)
HM_EXPORT(echo_orders)
