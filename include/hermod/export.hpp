/*
 * The internals of the macros in <hermod/native.hpp>: the call of a C++ function, its signature,
 * and its definition. Applications do not use this header themselves.
 *
 * A macro's constructor only calls a function template. Compilers instantiate that at the end of
 * the file, so the macros can appear in any order, and two structs may hold each other.
 */
#ifndef HERMOD_EXPORT_HPP
#define HERMOD_EXPORT_HPP

#include <hermod/codec.hpp>

#pragma GCC visibility push(hidden) /* see codec.hpp */
namespace hermod::detail {

/* ---- between the C runtime and the codecs. No exception passes through C ---- */

template <class T> bool read_for_c(hm_term term, void *value) {
    if constexpr (std::is_same_v<T, hm_term>) /* its size is known, so it needs no walk */
        return hm_read(&hm_codec_term, term, value);
    HM_TRY {
        reader in;
        return codec<T>::read(in, term.bytes, *static_cast<T *>(value)) != nullptr;
    } HM_CATCH
    return false;
}

template <class T> void write_for_c(hm_build *build, void *value) {
    HM_TRY {
        writer out{build, 0};
        codec<plain<T>>::write(out, *static_cast<T *>(value));
    } HM_CATCH
}

template <class T> bool read_argument(const char *name, T &value) {
    static constexpr hm_codec c = {HM_CODEC_CUSTOM, "", 0, {}, 0, {}, {}, {}, read_for_c<T>, {}};
    return hm_read_argument(name, &c, std::addressof(value));
}

/* Only a temporary may be moved from. */
template <class Write, class T> auto write_with(Write write, T &&value) {
    using seen = std::conditional_t<std::is_reference_v<T>, const plain<T>, T>;
    static constexpr hm_codec c = {
        HM_CODEC_CUSTOM, "", 0, {}, 0, {}, {}, {}, {}, write_for_c<seen>};
    return write(&c, const_cast<plain<T> *>(std::addressof(value)));
}

/* ---- functions ---- */

/* Holds the argument for a parameter. */
template <class Parameter, bool = is_handle<plain<Parameter>>> struct argument {
    plain<Parameter> value{};
    Parameter &&get() { return static_cast<Parameter &&>(value); }
};

template <class Parameter> struct argument<Parameter, true> {
    plain<Parameter> *value = nullptr;
    plain<Parameter> &get() { return *value; }
};

constexpr const char *without_namespace(const char *name) {
    for (const char *at = name; *at; at++)
        if (*at == ':' || *at == ' ')
            name = at + 1;
    return name;
}

/* Export is what HM_EXPORT_AS defines. Its names are those of the function and the parameters. */
template <class Export, class Result, class... Parameter> struct exported {
    static constexpr size_t arity = sizeof...(Parameter);
    static constexpr size_t named = std::extent_v<decltype(Export::hm_names)> - 1;
    static constexpr const char *name = without_namespace(Export::hm_names[0]);
    static_assert(arity <= 16, "A function of HM_EXPORT has at most 16 parameters");
    static_assert(!named || named == arity, "HM_EXPORT takes a name for each parameter, or none");

    static constexpr const char *name_of(size_t i) {
        return i < named ? Export::hm_names[i + 1] : "";
    }

    static constexpr void signature(text_writer &text) {
        [[maybe_unused]] size_t i = 0;
        text << HM_SIGNATURE << (Export::hm_kind == HM_DEFINES_FUNCTION ? "EXPORT" : "EXPORT_OK");
        text << "(\"";
        for (const char *at = Export::hm_file; *at; at++)
            text << (*at == '"' || *at == '\\' ? "\\" : "") << *at;
        codec<plain<Result>>::name(text << "\", " << Export::hm_line << ", ");
        text << ", " << name;
        ((codec<plain<Parameter>>::name(text << ", ("),
          text << (named ? ", " : "") << name_of(i++) << ')'), ...);
        text << ')';
    }

    static void call(argument<Parameter> &&...arguments) {
        [[maybe_unused]] size_t i = 0;
        if (!(detail::read_argument(name_of(i++), arguments.value) && ...) || !hm_begin_body())
            return;
        if constexpr (std::is_void_v<Result>)
            Export::hm_function(arguments.get()...);
        else
            detail::write_with(hm_write_result, Export::hm_function(arguments.get()...));
    }

    static void run() {
        HM_TRY { call(argument<Parameter>{}...); } HM_CATCH
    }
};

template <class Export, class Result, class... Parameter>
void define_function(Result (*)(Parameter...)) {
    using function = exported<Export, Result, Parameter...>;
    static hm_definition definition = {
        Export::hm_kind, function::name, function::arity, function::run, {}, {}, {}, {}};
    definition.signature = text_of<function::signature>();
    hm_define(&definition);
}

/* ---- types ---- */

template <class T> const char *signature_of_record() {
    return text_of<codec<T>::signature>();
}

} // namespace hermod::detail
#pragma GCC visibility pop

#define HM_NEW_NAME HM_PASTE(hm_definition_, __COUNTER__)
#define HM_QUOTE_(name) #name
#define HM_QUOTE(name) HM_QUOTE_(name)
#define HM_NEXT_NAME(x, name) , #name

#define HM_EXPORT_AS(kind, id, ...)                                                    \
    namespace {                                                                        \
    struct id {                                                                        \
        static constexpr auto hm_function = &HM_HEAD(__VA_ARGS__);                     \
        static constexpr hm_definition_kind hm_kind = kind;                            \
        static constexpr const char *hm_file = __FILE__;                               \
        static constexpr size_t hm_line = __LINE__;                                    \
        static constexpr const char *hm_names[] = {                                    \
            HM_QUOTE(HM_HEAD(__VA_ARGS__)) HM_EACH(HM_NEXT_NAME, __VA_ARGS__)};        \
    };                                                                                 \
    }                                                                                  \
    __attribute__((constructor)) static void HM_PASTE(hm_register_, id)() {            \
        ::hermod::detail::define_function<id>(id::hm_function);                        \
    }

#define HM_CLASS_OF(...) HM_CLASS_OF_(__VA_ARGS__)
#define HM_CLASS_OF_(type, name, deleter)                                                      \
    static_assert(std::is_empty_v<deleter>, "The deleter of HM_CLASS is a class without data"); \
    HM_HANDLE(name, type, deleter{})                                                           \
    [[maybe_unused]] static constexpr auto hm_describe(hm_type_tag<type>) {                    \
        return ::hermod::detail::class_description<deleter>{#name, &hm_codec_##name};          \
    }                                                                                          \
    HM_REGISTER(hm_class_##name, HM_DEFINES_TYPE, #name, 0, 0, hm_codec_##name.signature, 0, 0)

/* Several HM_ENUM may have the same integer type, so each of those describes a dummy. */
#define HM_CXX_ENUM(name)                                                                      \
    struct hm_dummy_##name;                                                                    \
    [[maybe_unused]] static constexpr auto hm_describe(hm_type_tag<std::conditional_t<         \
        std::is_enum_v<hm_ctype_##name>, hm_ctype_##name, hm_dummy_##name>>) {                 \
        return ::hermod::detail::enum_description{#name, &hm_codec_##name};                    \
    }                                                                                          \
    HM_REGISTER(hm_enum_##name, HM_DEFINES_TYPE, #name, 0, 0, hm_codec_##name.signature, 0, 0)

/* HM_RECORD if the first member is a pair, and else HM_CXX_RECORD. */
#define HM_RECORD_HAS_PAIRS(...) ~, HM_RECORD
#define HM_RECORD_FORM(first) HM_PICK(HM_RECORD_HAS_PAIRS first, HM_CXX_RECORD, ~)

#define HM_CXX_MEMBER(type, name) , ::hermod::detail::member{#name, &type::name}
#define HM_CXX_RECORD(type, kind, module, signature_in_c, ...)                                 \
    [[maybe_unused]] constexpr auto hm_describe(hm_type_tag<type>) {                           \
        return ::hermod::detail::record(kind, #type, module                                    \
                                        HM_EACH(HM_CXX_MEMBER, type, __VA_ARGS__));            \
    }                                                                                          \
    HM_REGISTER(HM_NEW_NAME, HM_DEFINES_TYPE, #type, 0, 0,                                     \
                ::hermod::detail::signature_of_record<type>(), 0, 0)

#endif
