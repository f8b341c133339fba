// std::function and hermod::source for worker_callback_SUITE.
#include <hermod/native.hpp>
#include <thread>

static int live_boxes;

struct Box {
    int value;
    explicit Box(int given) : value(given) { live_boxes++; }
    ~Box() { live_boxes--; }
};
HM_CLASS(Box, box)

int alive() { return live_boxes; }
HM_EXPORT(alive)

int total(hermod::source<std::string> items, const std::function<int(const std::string &)> &price) {
    Box sum(0);
    for (auto &item : items)
        sum.value += price(item);
    return sum.value;
}
HM_EXPORT(total, items, price)

int trade(const std::function<Box *(std::unique_ptr<Box>)> &with) {
    return with(std::make_unique<Box>(7))->value;
}
HM_EXPORT(trade)

void again_in_destructor(std::function<void()> act) {
    struct Guard {
        std::function<void()> &act;
        ~Guard() { act(); }
    } guard{act};
    act();
}
HM_EXPORT(again_in_destructor)

void on_thread(std::function<void()> act) { std::thread(act).join(); }
HM_EXPORT(on_thread)

void use_first(std::function<void()> act) {
    static auto first = std::move(act);
    first();
}
HM_EXPORT(use_first)

HM_SOURCE(numbers, int)
HM_STREAM(doubled, (numbers, input)) {
    for (int number; numbers_next(input, &number) && hermod::yield(2 * number);)
        continue;
}
