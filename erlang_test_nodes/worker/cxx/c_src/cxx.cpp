// C++ functions for worker_cxx_SUITE: round trips of each type, classes, exceptions, streams and set-up.
// They are in one file, because each C++ file takes seconds to compile.
#include <hermod/native.hpp>

#include <atomic>
#include <unistd.h>

// ---- types

#define SAME(name, ...)                                    \
    using name##_type = __VA_ARGS__;                       \
    name##_type same_##name(name##_type v) { return v; }   \
    HM_EXPORT(same_##name, value)

namespace geo {
struct Place {
    std::string name;
    std::pair<double, double> at;
    std::optional<int> floor;
};
struct Span { int from, to; };
HM_STRUCT(Span, "", from, to)
} // namespace geo
HM_STRUCT(geo::Place, "MyApp.Place", name, at, floor)

struct Options {
    bool caseless = true;
    std::vector<int> levels = {1, 2};
};
HM_KEYWORDS(Options, caseless, levels)

// These types contain each other, through a variant.
struct Tree;
struct Branch { std::vector<Tree> trees; };
struct Tree { std::variant<Branch, int> is; };
HM_STRUCT(Branch, "", trees)
HM_STRUCT(Tree, "", is)

SAME(char, signed char)
SAME(short, unsigned short)
SAME(int, int)
SAME(long, long long)
SAME(size, size_t)
SAME(float, float)
SAME(string, std::string)
SAME(view, std::string_view)
SAME(text, const char *)
SAME(scalars, std::tuple<bool, double, hm_pid, hm_term, std::nullptr_t, std::tuple<>>)
SAME(matrix, std::vector<std::vector<bool>>)
SAME(array, std::array<int, 2>)
SAME(map, std::map<std::string, int>)
SAME(hash, std::unordered_map<hermod::atom, int>)
SAME(variant, std::variant<std::monostate, int, std::vector<int>, hermod::atom>)
SAME(place, geo::Place)
SAME(span, geo::Span)
SAME(options, Options)
SAME(tree, Tree)
HM_PARALLEL(same_tree)

void tell(hm_pid to, const geo::Place &place) { hm_send(hm_current_call()->self, hm_to_pid(to), hermod::make(place)); }
HM_EXPORT(tell, to, place)

Tree grow(int levels) { return levels ? Tree{Branch{{grow(levels - 1)}}} : Tree{0}; }
HM_EXPORT(grow)

HM_STRUCT(c_span, "", (int, from), (int, to))
HM_KEYWORDS(c_options, (int, step))
HM_DEF(c_span, in_c, (c_options, options)) { return {0, options.step}; }

namespace geo {
enum class Side : int8_t { left = -1, right, UpSide };
HM_ENUM(side, Side, left, right, ("up", Side::UpSide))
} // namespace geo
HM_ENUM(level, int, ("low", 1))
HM_ENUM(speed, int, ("slow", 1))
HM_DEF(speed, speed_of, (level, level)) { return level; }

SAME(side, geo::Side)
SAME(packed, hermod::packed<float>)
SAME(iodata, hermod::iodata)
SAME(bytes, std::vector<uint8_t>)
SAME(bytes_or_text, std::variant<std::vector<uint8_t>, std::string>)

hermod::packed<int> widened(const hermod::packed<int8_t> &numbers) {
    if (numbers.empty())
        HM_THROW(no_numbers);
    return std::vector<int>(numbers.begin(), numbers.end());
}
HM_EXPORT_OK(widened)

struct Excerpt { std::string_view text; };
HM_CLASS(Excerpt, excerpt)
auto excerpt(std::string_view text) { return std::make_unique<Excerpt>(Excerpt{hermod::keep(text)}); }
std::string_view excerpt_text(const Excerpt &from) { return from.text; }
HM_EXPORT(excerpt)
HM_EXPORT(excerpt_text)

// ---- functions

namespace inner::most {
static int step(int a, const int &b) noexcept { return a + b; }
void nothing() {}
HM_EXPORT_OK(nothing)
} // namespace inner::most
HM_EXPORT(inner::most::step)
HM_EXPORT(getpid)

// A result that is a reference is not moved from.
std::string &kept() {
    static std::string text(1 << 17, 'k');
    return text;
}
HM_EXPORT(kept)

static int misalignment(const void *bytes) { return static_cast<int>(reinterpret_cast<uintptr_t>(bytes) % 16); }

// Returns whether the binary is aligned within the request, and whether the view points there.
std::pair<bool, bool> placement(hm_term, std::string_view view) {
    hm_term term = hm_current_call()->arguments[1];
    const void *bytes = term.bytes + term.size - view.size();
    return {misalignment(bytes) == 0, view.data() == bytes};
}
HM_EXPORT(placement)

using Views = std::map<int, std::vector<std::string_view>>;
std::tuple<int, Views, hm_term> aligned(const Views &views) {
    int bits = 0;
    for (const auto &entry : views)
        for (std::string_view view : entry.second)
            bits |= misalignment(view.data());
    return {bits, views, hm_current_call()->arguments[0]};
}
HM_EXPORT(aligned)

static hm_text from_setup;
HM_DEF(int, aligned_in_c, (binary, first), (binary, second)) {
    return misalignment(first.at) | misalignment(second.at) | misalignment(from_setup.at);
}
std::string_view setup_bytes() { return {from_setup.at, from_setup.size}; }
HM_EXPORT(setup_bytes)

int crash(uintptr_t address) { return *reinterpret_cast<volatile int *>(address); }
HM_EXPORT(crash)

// ---- exceptions

int fail(const hermod::atom &how) {
    if (how == "argument")
        throw std::invalid_argument("no such argument");
    if (how == "range")
        throw std::out_of_range("100% too far");
    if (how == "other")
        throw 1;
    return 0;
}
HM_EXPORT(fail)
int fail_ok(hermod::atom &&how) { return fail(how); }
HM_EXPORT_OK(fail_ok)
HM_DEF(int, fail_in_c, (atom, how)) { return fail(hermod::atom(how)); }
HM_SETUP((atom, how), (binary, bytes)) {
    from_setup = bytes;
    fail(hermod::atom(how));
}

struct Unmade {
    int member;
    Unmade() { throw std::runtime_error("cannot be made"); }
};
HM_KEYWORDS(Unmade, member)
void fail_to_read(const std::vector<Unmade> &) {}
HM_EXPORT(fail_to_read)

// ---- classes

static int boxes;

struct Box {
    const int value;
    std::atomic<bool> is_cancelled{false};
    explicit Box(int given) : value(given) { boxes++; }
    ~Box() { boxes--; }
};
HM_CLASS(Box, box)

static void cancel(Box *box) {
    box->is_cancelled = true;
    throw std::runtime_error("nobody hears this");
}
HM_CANCEL(box, cancel)

struct Ticket { int unused; };
struct Punch {
    void operator()(Ticket *) const { boxes -= 100; }
};
HM_CLASS(Ticket, ticket, Punch)

int alive() { return boxes; }
HM_EXPORT(alive)

std::unique_ptr<Box> make(int value) {
    auto box = value ? std::make_unique<Box>(value) : nullptr;
    if (value < 0)
        hm_fail("negative");
    return box;
}
HM_EXPORT(make)

// The result's handle is encoded first, so it already exists when encoding the tree fails.
std::pair<std::unique_ptr<Box>, Tree> make_with_tree(int levels) { return {make(1), grow(levels)}; }
HM_EXPORT(make_with_tree)

std::unique_ptr<Ticket, Punch> make_ticket() {
    static Ticket ticket;
    boxes += 100;
    return std::unique_ptr<Ticket, Punch>(&ticket);
}
HM_EXPORT(make_ticket)

int sum(const Box &first, const std::vector<std::optional<const Box *>> &others) {
    int total = first.value;
    for (const auto &box : others)
        total += box ? (*box)->value : 0;
    return total;
}
HM_EXPORT(sum, first, others)

void await_cancel(Box *box, hm_pid watcher) {
    unsigned char room[HM_ATOM_ROOM];
    hm_send(hm_current_call()->self, hm_to_pid(watcher), hm_atom_in(room, "waiting"));
    while (!box->is_cancelled)
        usleep(1000);
}
HM_EXPORT(await_cancel)

// ---- streams

HM_STREAM(items, (box, box), (atom, how)) {
    std::string large(1 << 16, 'x');
    hermod::yield("text");
    hermod::yield(geo::Span{box->value, 2});
    hermod::yield(large);
    hermod::yield(std::move(large));
    hermod::yield(make(3));
    fail(hermod::atom(how));
}
