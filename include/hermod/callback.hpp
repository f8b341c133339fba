/*
 * std::function and hermod::source as parameters of C++ functions. <hermod/native.hpp> includes
 * this header. The rules of <hermod/callback.h> apply.
 *
 *     double total(hermod::source<std::string> items, std::function<double(std::string)> price) {
 *         double sum = 0;
 *         for (auto &item : items)
 *             sum += price(item);
 *         return sum;
 *     }
 *     HM_EXPORT(total)
 */
#ifndef HERMOD_CALLBACK_HPP
#define HERMOD_CALLBACK_HPP

#include <exception>
#include <functional>
#include <hermod/callback.h>
#include <hermod/export.hpp>
#include <iterator>

namespace hermod {

/* A callback or source throws this if the call has failed. Catching it does not undo the failure. */
struct callback_error : std::exception {
    const char *what() const noexcept override { return "a callback or source has failed"; }
};

#pragma GCC visibility push(hidden) /* see codec.hpp */
namespace detail {

/* On another thread, or while the stack unwinds, an exception would terminate the worker. */
inline void throw_if_failed() {
#ifdef __cpp_exceptions
    if (hm_current_call() && hm_has_failed() && !std::uncaught_exceptions())
        throw callback_error();
#endif
}

inline hm_callback_value callback_argument(const hm_codec *codec, void *at) {
    return {codec, at};
}

template <class T> hm_callback_value callback_result(T &value) {
    static constexpr hm_codec c = {HM_CODEC_CUSTOM, "", 0, {}, 0, {}, {}, {}, read_for_c<T>, {}};
    return {&c, std::addressof(value)};
}

template <class... Argument>
bool run_callback(const hm_callback &callback, hm_callback_value result, Argument &&...arguments) {
    hm_callback_value values[] = {
        detail::write_with(callback_argument, std::forward<Argument>(arguments))..., result};
    if (hm_callback_run(&callback, values))
        return true;
    throw_if_failed();
    return false;
}

} // namespace detail
#pragma GCC visibility pop

/* An Enumerable of the caller. It is an input range, so each item can be read once. */
template <class T> class source {
public:
    /* Returns the next item, or nothing at the end. */
    std::optional<T> next() const {
        T item{};
        if (!detail::run_callback(callback, detail::callback_result(item)))
            return std::nullopt;
        return std::optional<T>(std::in_place, std::move(item));
    }

    struct iterator {
        using iterator_category = std::input_iterator_tag;
        using value_type = T;
        using difference_type = std::ptrdiff_t;
        using pointer = T *;
        using reference = T &;

        const source *from = nullptr;
        mutable std::optional<T> item;

        T &operator*() const { return *item; }
        T *operator->() const { return std::addressof(*item); }
        iterator &operator++() {
            item = from->next();
            return *this;
        }
        iterator operator++(int) { return {from, std::exchange(item, from->next())}; }
        bool operator==(const iterator &other) const { return !item == !other.item; }
        bool operator!=(const iterator &other) const { return !(*this == other); }
    };

    iterator begin() const { return {this, next()}; }
    iterator end() const { return {this, std::nullopt}; }

private:
    friend struct detail::codec<source>;
    hm_callback callback{};
};

#pragma GCC visibility push(hidden) /* see codec.hpp */
namespace detail {

struct parameter_codec {
    template <class Value> static void write(writer &, Value &) {
        static_assert(never<Value>, "A std::function or hermod::source can only be a parameter");
    }
};

template <class T> struct codec<source<T>> : parameter_codec {
    static constexpr void name(text_writer &text) { name_types<T>(text, "source"); }
    static position read(reader &, position at, source<T> &value) {
        hm_term term = term_at(at);
        return hm_callback_read(term, HM_ARITY_OF_SOURCE, &value.callback) ? at + term.size : nullptr;
    }
};

template <class Result, class... Parameter>
struct codec<std::function<Result(Parameter...)>> : parameter_codec {
    static_assert(!std::is_reference_v<Result>, "A callback returns a value or a pointer, not a reference");

    static constexpr void name(text_writer &text) { name_types<Result, Parameter...>(text, "function"); }
    static position read(reader &, position at, std::function<Result(Parameter...)> &value) {
        hm_term term = term_at(at);
        hm_callback callback{};
        if (!hm_callback_read(term, static_cast<int>(sizeof...(Parameter)), &callback))
            return nullptr;
        value = [callback](Parameter... arguments) -> Result {
            if constexpr (std::is_void_v<Result>) {
                detail::run_callback(callback, {}, std::forward<Parameter>(arguments)...);
            } else {
                plain<Result> result{};
                hm_callback_value place = detail::callback_result(result);
                if (detail::run_callback(callback, place, std::forward<Parameter>(arguments)...))
                    return result;
                return Result{};
            }
        };
        return at + term.size;
    }
};

} // namespace detail
#pragma GCC visibility pop
} // namespace hermod

#endif
