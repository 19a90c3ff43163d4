// The compiled part of fmt, for the portable cairnd. Debian 12 ships it only as a shared library, whose name changes
// with every release. Its header has the functions, and the templates below are those that other files expect to find
// compiled.
#include <fmt/format-inl.h>

#include <locale>

static_assert(FMT_VERSION / 10000 == 9,
              "This file suits fmt 9. Configure with -DCAIRN_PORTABLE=OFF for another release.");

namespace fmt::detail {

template void buffer<char>::append(const char*, const char*);
template void vformat_to<char>(buffer<char>&, string_view, format_args, locale_ref);

template locale_ref::locale_ref(const std::locale&);
template std::locale locale_ref::get<std::locale>() const;
template char decimal_point_impl<char>(locale_ref);
template thousands_sep_result<char> thousands_sep_impl<char>(locale_ref);

template dragonbox::decimal_fp<double> dragonbox::to_decimal<double>(double) noexcept;
template dragonbox::decimal_fp<float> dragonbox::to_decimal<float>(float) noexcept;

}  // namespace fmt::detail
