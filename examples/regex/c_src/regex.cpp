#include <hermod/native.hpp>
#include <re2/re2.h>

struct Options { bool caseless = false; };
struct Match { int64_t from; std::vector<std::string> groups; };
HM_KEYWORDS(Options, caseless)
HM_STRUCT(Match, "Re2.Match", from, groups)
HM_CLASS(RE2, regex)

std::unique_ptr<RE2> compile(std::string pattern, Options options) {
    auto re = std::make_unique<RE2>((options.caseless ? "(?i)" : "") + pattern, RE2::Quiet);
    if (!re->ok()) throw std::runtime_error(re->error());
    return re;
}
HM_EXPORT_OK(compile)

std::optional<Match> run(const RE2 &re, std::string_view text) {
    std::vector<re2::StringPiece> found(1 + re.NumberOfCapturingGroups());
    if (!re.Match(text, 0, text.size(), RE2::UNANCHORED, found.data(), found.size())) return {};
    return Match{found[0].data() - text.data(), {found.begin() + 1, found.end()}};
}
HM_EXPORT(run)
