// Two libraries whose structs have the same names, for worker_cxx_SUITE. They have the default visibility, as a user's have.
#include <hermod/native.hpp>

#ifdef IMAGE
struct Options { int64_t width = 100, height = 50; };
struct Result { int64_t area; };
HM_KEYWORDS(Options, width, height)
HM_STRUCT(Result, "", area)
static Result area(Options options) { return {options.width * options.height}; }
HM_EXPORT(area)
#else
struct Options { std::string suffix = "!"; };
struct Result { std::string text; };
HM_KEYWORDS(Options, suffix)
HM_STRUCT(Result, "", text)
static Result shout(Options options) { return {options.suffix.insert(0, "hi")}; }
HM_EXPORT(shout)
#endif
