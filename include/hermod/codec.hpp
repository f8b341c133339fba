/*
 * How C++ types are read from terms and written as terms. Applications include
 * <hermod/native.hpp>, and use only hermod::atom, hermod::iodata and hermod::packed of this header.
 *
 * Each codec<T> has three functions:
 *     name(text)            appends the type as signatures have it (<hermod/codec.h>).
 *     read(in, at, value)   returns the end of the term at `at`, or null if it does not fit, as
 *                           hm_read_at does. The library walks the containers.
 *     write(out, value)     may move from a value that is not const.
 */
#ifndef HERMOD_CODEC_HPP
#define HERMOD_CODEC_HPP

#include <array>
#include <cstddef>
#include <hermod/define.h>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <unordered_map>
#include <utility>
#include <variant>
#include <vector>
#if __cplusplus > 201703L && __has_include(<span>)
#include <span>
#endif

/* The macros for types define hm_describe(hm_type_tag<T>). The tag is global so that
 * argument-dependent lookup searches both the global namespace and that of T. */
template <class T> struct hm_type_tag {};

namespace hermod {

/* An atom: hermod::atom("ok"). Its name is UTF-8, and has at most 255 characters. */
struct atom {
    std::string name;

    atom() = default;
    explicit atom(std::string_view text) : name(text) {}
    friend bool operator==(const atom &a, const atom &b) { return a.name == b.name; }
    friend bool operator!=(const atom &a, const atom &b) { return a.name != b.name; }
    friend bool operator<(const atom &a, const atom &b) { return a.name < b.name; }
    friend bool operator==(const atom &a, std::string_view text) { return a.name == text; }
    friend bool operator!=(const atom &a, std::string_view text) { return a.name != text; }
};

/* The bytes of a binary or an iolist, in one piece. It does not own them. */
struct iodata : std::string_view {
    iodata() = default;
    iodata(std::string_view bytes) : std::string_view(bytes) {}
};

/* A binary as an array of numbers in the machine's byte order. An argument is a view of the request.
 * One that is made from a vector owns its numbers, so a function can return it. */
template <class T> class packed {
public:
    using value_type = T;

    packed() = default;
    packed(const T *first, size_t count) : first_(first), count_(count) {}
    packed(const std::vector<T> &numbers) : packed(std::vector<T>(numbers)) {}
    packed(std::vector<T> &&numbers)
        : owned_(std::make_shared<std::vector<T>>(std::move(numbers))), first_(owned_->data()),
          count_(owned_->size()) {}

    const T *data() const { return first_; }
    size_t size() const { return count_; }
    bool empty() const { return count_ == 0; }
    bool is_view() const { return !owned_; }
    const T *begin() const { return first_; }
    const T *end() const { return first_ + count_; }
    const T &operator[](size_t i) const { return first_[i]; }

private:
    std::shared_ptr<const std::vector<T>> owned_;
    const T *first_ = nullptr;
    size_t count_ = 0;
};

} // namespace hermod

template <> struct std::hash<hermod::atom> {
    size_t operator()(const hermod::atom &atom) const { return hash<string>()(atom.name); }
};

/* g++ gives the static variables of templates symbols that the loader merges across libraries,
 * whatever their flags. Two libraries that each have a `struct Options` would share one codec. */
#pragma GCC visibility push(hidden)
namespace hermod::detail {

/* ---- texts that the compiler puts together ---- */

/* Only counts while `at` is null. */
struct text_writer {
    char *at = nullptr;
    size_t size = 0;

    constexpr text_writer &operator<<(char letter) {
        if (at)
            at[size] = letter;
        size++;
        return *this;
    }
    constexpr text_writer &operator<<(const char *text) {
        while (*text)
            *this << *text++;
        return *this;
    }
    constexpr text_writer &operator<<(size_t number) {
        if (number >= 10)
            *this << number / 10;
        return *this << static_cast<char>('0' + number % 10);
    }
};

template <size_t Size> struct fixed_text { char at[Size + 1]; };

constexpr size_t write_text(void (*write)(text_writer &), char *at) {
    text_writer text{at, 0};
    write(text);
    return text.size;
}

template <size_t Size> constexpr fixed_text<Size> make_text(void (*write)(text_writer &)) {
    fixed_text<Size> text{};
    write_text(write, text.at);
    return text;
}

/* Returns what Write appends. The text lies in the linked file in one piece, and ends with NUL. */
template <void (*Write)(text_writer &)> const char *text_of() {
    static constexpr auto text = make_text<write_text(Write, nullptr)>(Write);
    return text.at;
}

/* ---- what all codecs share ---- */

/* Only structs can be recursive, so their depth bounds the stack that a term needs. */
constexpr size_t max_depth = 256;
/* Smaller strings are cheaper to copy than to lend. */
constexpr size_t lent_bytes = 64 * 1024;
/* A vector that needs more bytes than this grows as it is read, so that a wrong list is refused before it takes much memory.
 * A vector of numbers always gets its whole size at once, because its elements have at most 8 bytes. */
constexpr size_t reserved_bytes = 16 * 1024 * 1024;

struct reader {
    size_t depth = 0;
    bool is_too_deep = false;
    bool is_in_variant = false;
};

struct writer {
    hm_build *build;
    size_t depth;
};

template <class T> constexpr bool never = false;
template <class T> using plain = std::remove_cv_t<std::remove_reference_t<T>>;

template <class T, class = void> struct codec {
    static_assert(never<T>, "Hermod does not know this type. Declare a class with HM_CLASS, an enum "
                            "with HM_ENUM, and a struct with HM_STRUCT or HM_KEYWORDS");
};

/* The address of a term's first byte in the request. A reader returns null instead if the call has failed. */
using position = const unsigned char *;

template <class T> position read_value(reader &in, position at, T &value) {
    return codec<T>::read(in, at, value);
}

/* Walks the term, to find its size. */
inline hm_term term_at(position at) {
    hm_term term{};
    hm_read_at(&hm_codec_term, at, &term);
    return term;
}

/* Stands for the term in hm_is_atom, hm_get_binary and hm_mismatch, which need no size. */
inline hm_term head_at(position at) {
    return {at, 1};
}

inline position refuse(const char *expected, position at) {
    hm_mismatch(expected, head_at(at));
    return nullptr;
}

/* The hm_part_reader for a member function of Parts. No exception passes through C. */
template <class Parts, position (Parts::*Read)(size_t, position)>
position read_part(void *parts, size_t index, position at) {
    HM_TRY { return (static_cast<Parts *>(parts)->*Read)(index, at); } HM_CATCH
    return nullptr;
}

template <class T> void write_value(writer &out, T &value) {
    codec<plain<T>>::write(out, value);
}

/* Appends head(a, b ...). */
template <class... T> constexpr void name_types(text_writer &text, const char *head) {
    [[maybe_unused]] size_t count = 0;
    text << head << '(';
    ((text << (count++ ? ", " : ""), codec<plain<T>>::name(text)), ...);
    text << ')';
}

/* Records the mismatch: a term "`before` `number` `after`" was expected. */
inline position refuse_size(const char *before, size_t number, const char *after, position at) {
    char expected[96] = "";
    text_writer{expected, 0} << before << number << after;
    return refuse(expected, at);
}

/* A builder fails long before it has UINT32_MAX terms. */
inline uint32_t count_of(size_t size) {
    return size < UINT32_MAX ? static_cast<uint32_t>(size) : UINT32_MAX;
}

/* ---- the types that the C runtime knows ---- */

template <class T> constexpr const char *integer_name() {
    constexpr const char *names[2][4] = {{"uint8", "uint16", "uint32", "uint64"},
                                         {"int8", "int16", "int32", "int64"}};
    size_t column = sizeof(T) == 8 ? 3 : sizeof(T) / 2;
    return std::is_same_v<T, int> ? "int" : names[std::is_signed_v<T>][column];
}

template <class T, hm_codec_kind Kind> struct built_in {
    static constexpr const char *type_name() {
        switch (Kind) {
        case HM_CODEC_BOOLEAN: return "boolean";
        case HM_CODEC_FLOAT: return std::is_same_v<T, float> ? "float" : "double";
        case HM_CODEC_STRING: return "string";
        case HM_CODEC_ATOM: return "atom";
        case HM_CODEC_BINARY: return "binary";
        case HM_CODEC_IODATA: return "iodata";
        case HM_CODEC_PID: return "pid";
        case HM_CODEC_TERM: return "term";
        default: return integer_name<std::conditional_t<std::is_integral_v<T>, T, int>>();
        }
    }
    static const hm_codec *of_c() {
        static constexpr hm_codec c = {Kind, type_name(), sizeof(T), {}, 0, {}, {}, {}, {}, {}};
        return &c;
    }
    static constexpr void name(text_writer &text) { text << type_name(); }
    static position read(reader &, position at, T &value) { return hm_read_at(of_c(), at, &value); }
    static void write(writer &out, T value) { hm_write(of_c(), out.build, &value); }
};

template <class T>
struct codec<T, std::enable_if_t<std::is_integral_v<T> && sizeof(T) <= sizeof(int64_t)>>
    : built_in<T, std::is_signed_v<T> ? HM_CODEC_SIGNED : HM_CODEC_UNSIGNED> {};
template <> struct codec<bool> : built_in<bool, HM_CODEC_BOOLEAN> {};
template <> struct codec<float> : built_in<float, HM_CODEC_FLOAT> {};
template <> struct codec<double> : built_in<double, HM_CODEC_FLOAT> {};
template <> struct codec<const char *> : built_in<const char *, HM_CODEC_STRING> {};
template <> struct codec<hm_text> : built_in<hm_text, HM_CODEC_BINARY> {};
template <> struct codec<hm_pid> : built_in<hm_pid, HM_CODEC_PID> {};
template <> struct codec<hm_term> : built_in<hm_term, HM_CODEC_TERM> {};

template <> struct codec<void> {
    static constexpr void name(text_writer &text) { text << "void"; }
};

template <class T> struct nil_codec {
    static constexpr void name(text_writer &text) { text << "nil"; }
    static position read(reader &, position at, T &) {
        return hm_is_atom(head_at(at), "nil") ? at + term_at(at).size : refuse("nil", at);
    }
    static void write(writer &out, T) { hm_put_atom(out.build, "nil"); }
};
template <> struct codec<std::monostate> : nil_codec<std::monostate> {};
template <> struct codec<std::nullptr_t> : nil_codec<std::nullptr_t> {};

/* ---- text ---- */

template <> struct codec<atom> {
    static constexpr void name(text_writer &text) { text << "atom"; }
    static position read(reader &in, position at, atom &value) {
        const char *text = nullptr;
        position end = built_in<const char *, HM_CODEC_ATOM>::read(in, at, text);
        if (end)
            value.name = text;
        return end;
    }
    static void write(writer &out, const atom &value) {
        hm_put_atom_n(out.build, value.name.data(), value.name.size());
    }
};

template <> struct codec<std::string_view> {
    static constexpr void name(text_writer &text) { text << "binary"; }
    template <class Text> static position read(reader &in, position at, Text &value) {
        hm_text text{};
        position end = codec<hm_text>::read(in, at, text);
        if (end)
            value = std::string_view(text.at, text.size);
        return end;
    }
    static void write(writer &out, std::string_view value) {
        codec<hm_text>::write(out, {value.data(), value.size()});
    }
};

template <> struct codec<std::string> : codec<std::string_view> {
    using codec<std::string_view>::write;
    /* A string has its own memory, so it needs no aligned copy first. */
    static position read(reader &, position at, std::string &value) {
        const void *bytes;
        size_t size;
        if (!hm_get_binary(head_at(at), &bytes, &size))
            return refuse("binary", at);
        value = std::string(static_cast<const char *>(bytes), size); /* quicker than assign, which checks for an overlap */
        return static_cast<position>(bytes) + size;
    }
    static void release(void *lent) { delete static_cast<std::string *>(lent); }
    static void write(writer &out, std::string &value) {
        if (value.size() < lent_bytes)
            return write(out, std::string_view(value));
        auto *lent = new std::string(std::move(value));
        hm_put_binary_lent(out.build, lent->data(), lent->size(), release, lent);
    }
};

template <> struct codec<iodata> : codec<std::string_view> {
    static constexpr void name(text_writer &text) { text << "hm_iodata"; }
    static position read(reader &in, position at, iodata &value) {
        hm_text text{};
        position end = built_in<hm_text, HM_CODEC_IODATA>::read(in, at, text);
        if (end)
            value = std::string_view(text.at, text.size);
        return end;
    }
};

/* ---- packed numbers ---- */

template <class T> struct packed_codec {
    static_assert(std::is_arithmetic_v<T> && !std::is_same_v<T, bool>,
                  "Packed numbers are of type double or float, or of an integer type");
    struct in_c {
        const T *at;
        size_t count;
    };
    static const hm_codec *of_c() {
        static constexpr hm_codec c = {
            HM_CODEC_PACKED, "", sizeof(T), {}, 0, codec<T>::type_name(), {}, {}, {}, {}};
        return &c;
    }
    static constexpr void name(text_writer &text) { name_types<T>(text, "packed"); }
    template <class View> static position read(reader &, position at, View &value) {
        static_assert(std::is_convertible_v<const T *, decltype(value.data())>,
                      "Arguments are read-only: take a std::span<const T>");
        in_c numbers{};
        position end = hm_read_at(of_c(), at, &numbers);
        if (end)
            value = View(numbers.at, numbers.count);
        return end;
    }
    template <class View> static void write(writer &out, const View &value) {
        in_c numbers{value.data(), value.size()};
        hm_write(of_c(), out.build, &numbers);
    }
};

template <class T> struct codec<packed<T>> : packed_codec<T> {
    static void release(void *lent) { delete static_cast<packed<T> *>(lent); }
    static void write(writer &out, const packed<T> &value) {
        if (value.is_view() || value.size() < lent_bytes / sizeof(T))
            return packed_codec<T>::write(out, value);
        hm_put_binary_lent(out.build, value.data(), value.size() * sizeof(T), release, new packed<T>(value));
    }
};

#if defined(__cpp_lib_span) && __cplusplus > 201703L
template <class T> struct codec<std::span<T>> : packed_codec<std::remove_const_t<T>> {};
#endif

/* ---- lists and maps ---- */

template <class T> struct list_codec {
    static constexpr void name(text_writer &text) { name_types<T>(text, "list"); }

    template <class Keep> struct elements {
        reader &in;
        Keep keep;

        position read(size_t index, position at) {
            T element{};
            position end = detail::read_value(in, at, element);
            if (end)
                keep(index, element);
            return end;
        }
    };
    /* Gives each element to keep(index, element). */
    template <class Keep> static position read_each(reader &in, position at, Keep keep) {
        elements<Keep> parts{in, keep};
        return hm_read_elements(at, read_part<elements<Keep>, &elements<Keep>::read>, &parts);
    }
    template <class List> static void write(writer &out, List &list) {
        hm_put_list(out.build, count_of(list.size()));
        for (auto &&element : list)
            codec<T>::write(out, element);
        hm_put_nil(out.build);
    }
};

template <class T, class Allocator> struct codec<std::vector<T, Allocator>> : list_codec<T> {
    static constexpr bool has_bytes = std::is_same_v<T, uint8_t>;
    static constexpr void name(text_writer &text) {
        name_types<T>(text, has_bytes ? "list_or_binary" : "list");
    }
    /* In a variant, a binary is left for an alternative such as std::string. */
    static position read(reader &in, position at, std::vector<T, Allocator> &list) {
        if constexpr (has_bytes) {
            const void *bytes;
            size_t size;
            if (!in.is_in_variant && hm_get_binary(head_at(at), &bytes, &size)) {
                list.assign(static_cast<const T *>(bytes), static_cast<const T *>(bytes) + size);
                return static_cast<position>(bytes) + size;
            }
        }
        list.clear();
        if constexpr (std::is_arithmetic_v<T> && !std::is_same_v<T, bool>) {
            return hm_read_array(detail::codec<T>::of_c(), at, resize, &list);
        } else {
            size_t announced = hm_announced_length(at);
            if (announced <= reserved_bytes / sizeof(T))
                list.reserve(announced);
            auto keep = [&](size_t, T &element) { list.push_back(std::move(element)); };
            return codec::read_each(in, at, keep);
        }
    }
    static void *resize(void *array, size_t count) {
        HM_TRY {
            auto &list = *static_cast<std::vector<T, Allocator> *>(array);
            list.resize(count);
            return list.data();
        } HM_CATCH
        return nullptr;
    }
};

template <class T, size_t Size> struct codec<std::array<T, Size>> : list_codec<T> {
    static position read(reader &in, position at, std::array<T, Size> &list) {
        if (hm_list_length(term_at(at)) != static_cast<long>(Size))
            return refuse_size("a list of ", Size, " elements", at);
        auto keep = [&](size_t i, T &element) { list[i] = std::move(element); };
        return codec::read_each(in, at, keep);
    }
};

template <class Key, class Value> struct map_codec {
    static constexpr void name(text_writer &text) { name_types<Key, Value>(text, "map"); }

    template <class Map> struct entries {
        reader &in;
        Map &map;
        Value *value; /* of the key that was read last */

        position read_key(size_t, position at) {
            Key key{};
            position end = detail::read_value(in, at, key);
            if (end)
                value = std::addressof(map[std::move(key)]);
            return end;
        }
        position read_value(size_t, position at) { return detail::read_value(in, at, *value); }
    };
    template <class Map> static position read(reader &in, position at, Map &map) {
        using parts_type = entries<Map>;
        parts_type parts{in, map, nullptr};
        map.clear();
        return hm_read_entries(at, read_part<parts_type, &parts_type::read_key>,
                               read_part<parts_type, &parts_type::read_value>, &parts);
    }
    template <class Map> static void write(writer &out, Map &map) {
        hm_put_map(out.build, count_of(map.size()));
        for (auto &entry : map) {
            detail::write_value(out, entry.first);
            detail::write_value(out, entry.second);
        }
    }
};

template <class Key, class Value, class... Rest>
struct codec<std::map<Key, Value, Rest...>> : map_codec<Key, Value> {};
template <class Key, class Value, class... Rest>
struct codec<std::unordered_map<Key, Value, Rest...>> : map_codec<Key, Value> {};

/* ---- tuples, optionals and variants ---- */

template <class... T> struct tuple_codec {
    static constexpr void name(text_writer &text) { name_types<T...>(text, "tuple"); }
    template <class Tuple> static position read(reader &in, position at, Tuple &tuple) {
        size_t i = 0;
        auto read_all = [&](T &...each) {
            return ((i++, (at = detail::read_value(in, at, each)) != nullptr) && ...);
        };
        at = hm_read_tuple_head(at, sizeof...(T));
        if (at && !std::apply(read_all, tuple))
            hm_mismatch_in_element(i - 1);
        return at;
    }
    /* Values that a tuple holds by reference are not moved from. */
    template <class Tuple> static void write(writer &out, Tuple &tuple) {
        hm_put_tuple(out.build, sizeof...(T));
        if constexpr ((std::is_reference_v<T> || ...))
            std::apply([&](const auto &...each) { (detail::write_value(out, each), ...); }, tuple);
        else
            std::apply([&](auto &...each) { (detail::write_value(out, each), ...); }, tuple);
    }
};

template <class... T> struct codec<std::tuple<T...>> : tuple_codec<T...> {};
template <class A, class B> struct codec<std::pair<A, B>> : tuple_codec<A, B> {};

template <class T> constexpr bool is_optional = false;
template <class T> constexpr bool is_optional<std::optional<T>> = true;

template <class T> struct codec<std::optional<T>> {
    static constexpr void name(text_writer &text) { name_types<T>(text, "optional"); }
    static position read(reader &in, position at, std::optional<T> &value) {
        value.reset();
        if (hm_is_atom(head_at(at), "nil"))
            return at + term_at(at).size;
        return detail::read_value(in, at, value.emplace(T{}));
    }
    template <class Optional> static void write(writer &out, Optional &value) {
        if (value)
            detail::write_value(out, *value);
        else
            hm_put_atom(out.build, "nil");
    }
};

template <class... T> struct codec<std::variant<T...>> {
    static constexpr void name(text_writer &text) { name_types<T...>(text, "variant"); }
    static constexpr void expected(text_writer &text) {
        size_t count = 0;
        ((text << (count++ ? " or " : ""), codec<T>::name(text)), ...);
    }
    /* Uses the first alternative that matches. */
    template <size_t Index>
    static position read_from(reader &in, position at, std::variant<T...> &value) {
        if constexpr (Index == sizeof...(T)) {
            return refuse(text_of<expected>(), at);
        } else {
            position end = detail::read_value(in, at, value.template emplace<Index>());
            return end || in.is_too_deep || !hm_forget_mismatch() ? end : read_from<Index + 1>(in, at, value);
        }
    }
    static position read(reader &in, position at, std::variant<T...> &value) {
        bool was_in_variant = std::exchange(in.is_in_variant, true);
        position end = read_from<0>(in, at, value);
        in.is_in_variant = was_in_variant;
        return end;
    }
    template <class Variant> static void write(writer &out, Variant &value) {
        std::visit([&](auto &held) { detail::write_value(out, held); }, value);
    }
};

/* ---- HM_CLASS ---- */

template <class T> using description = decltype(hm_describe(hm_type_tag<std::remove_const_t<T>>{}));

template <class T> constexpr auto describe() {
    return hm_describe(hm_type_tag<std::remove_const_t<T>>{});
}

template <class Deleter> struct class_description {
    using deleter = Deleter;
    const char *name;
    const hm_codec *handle;
};

template <class T, class = void> constexpr bool is_handle = false;
template <class T>
constexpr bool is_handle<T, std::void_t<typename description<T>::deleter>> = true;

/* The class itself, and what the codecs of its pointers refuse. */
template <class T> struct handle_codec {
    static_assert(is_handle<T>, "Hermod knows pointers only to the classes of HM_CLASS");
    static constexpr void name(text_writer &text) { text << describe<T>().name; }
    template <class Value> static position read(reader &, position, Value &) {
        static_assert(never<Value>, "Take an object of HM_CLASS by reference or as a raw pointer");
        return nullptr;
    }
    template <class Value> static void write(writer &, Value &) {
        static_assert(never<Value>, "Return an object of HM_CLASS as a new std::unique_ptr");
    }
};

template <class T> struct codec<T, std::enable_if_t<is_handle<T>>> : handle_codec<T> {};

template <class T> struct codec<T *> : handle_codec<T> {
    static position read(reader &, position at, T *&value) {
        void *object = nullptr;
        position end = hm_read_at(describe<T>().handle, at, &object);
        value = static_cast<T *>(object);
        return end;
    }
};

template <class T, class Deleter> struct codec<std::unique_ptr<T, Deleter>> : handle_codec<T> {
    static_assert(std::is_same_v<Deleter, typename description<T>::deleter>,
                  "This std::unique_ptr has another deleter than its HM_CLASS");
    using handle_codec<T>::write;
    static void write(writer &out, std::unique_ptr<T, Deleter> &value) {
        void *object = value.release();
        hm_write(describe<T>().handle, out.build, &object);
    }
};

/* ---- HM_ENUM ---- */

struct enum_description {
    const char *name;
    const hm_codec *atoms;
};

template <class T> struct codec<T, std::enable_if_t<std::is_same_v<description<T>, enum_description>>> {
    static constexpr void name(text_writer &text) { text << describe<T>().name; }
    static position read(reader &, position at, T &value) { return hm_read_at(describe<T>().atoms, at, &value); }
    static void write(writer &out, T value) { hm_write(describe<T>().atoms, out.build, &value); }
};

/* ---- HM_STRUCT and HM_KEYWORDS ---- */

template <class Owner, class T> struct member {
    using type = std::remove_const_t<T>;
    const char *name;
    T Owner::*at;
};
template <class Owner, class T> member(const char *, T Owner::*) -> member<Owner, T>;

template <class... Member> struct record_description {
    hm_codec_kind kind;
    const char *name, *module;
    std::tuple<Member...> members;
};

template <class... Member>
constexpr record_description<Member...> record(hm_codec_kind kind, const char *name,
                                               const char *module, Member... members) {
    return {kind, name, module, {members...}};
}

template <class T> using members_of = decltype(description<T>::members);

template <class T, class Indexes> struct record_codec;

template <class T, size_t... I> struct record_codec<T, std::index_sequence<I...>> {
    static constexpr auto about = describe<T>();
    static constexpr bool is_struct = about.kind == HM_CODEC_STRUCT;
    template <size_t Index> static constexpr auto nth = std::get<Index>(about.members);
    template <size_t Index>
    using type = typename std::tuple_element_t<Index, members_of<T>>::type;

    static constexpr void name(text_writer &text) { text << about.name; }
    static constexpr void signature(text_writer &text) {
        name(text << HM_SIGNATURE << (is_struct ? "STRUCT(" : "KEYWORDS("));
        if constexpr (is_struct)
            text << ", \"" << about.module << '"';
        ((codec<type<I>>::name(text << ", ("), text << ", " << nth<I>.name << ')'), ...);
        text << ')';
    }

    template <size_t Index> static bool read_member(reader &in, hm_term term, T &value) {
        bool fits = term.size ? detail::read_value(in, term.bytes, value.*nth<Index>.at) != nullptr
                              : !is_struct || is_optional<type<Index>> ||
                                    hm_mismatch(text_of<codec<type<Index>>::name>(), term);
        return fits || hm_mismatch_in_field(nth<Index>.name);
    }
    static position read(reader &in, position at, T &value) {
        static constexpr hm_field fields[] = {{nth<I>.name, nullptr, 0}...};
        static constexpr hm_codec keys = {about.kind,   "", 0,  fields, sizeof...(I),
                                          about.module, {}, {}, {},     {}};
        hm_term found[sizeof...(I)];
        if (in.depth == max_depth) {
            in.is_too_deep = true;
            return refuse_size("at most ", max_depth, " nested structs", at);
        }
        in.depth++;
        position end = hm_read_fields(&keys, at, found);
        bool fits = end && (read_member<I>(in, found[I], value) && ...);
        in.depth--;
        return fits ? end : nullptr;
    }

    template <size_t Index, class Record> static void write_member(writer &out, Record &value) {
        if (!is_struct)
            hm_put_tuple(out.build, 2);
        constexpr std::string_view key = nth<Index>.name;
        hm_put_atom_n(out.build, key.data(), key.size());
        detail::write_value(out, value.*nth<Index>.at);
    }
    template <class Record> static void write(writer &out, Record &value) {
        if (out.depth == max_depth)
            return hm_fail("the result has more than %zu nested structs", max_depth);
        if constexpr (is_struct)
            hm_put_struct(out.build, about.module, sizeof...(I));
        else
            hm_put_list(out.build, sizeof...(I));
        out.depth++;
        (write_member<I>(out, value), ...);
        out.depth--;
        if (!is_struct)
            hm_put_nil(out.build);
    }
};

template <class T>
struct codec<T, std::void_t<members_of<T>>>
    : record_codec<T, std::make_index_sequence<std::tuple_size_v<members_of<T>>>> {};

} // namespace hermod::detail
#pragma GCC visibility pop

#endif
