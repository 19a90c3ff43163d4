// The table of the geospatial commands.
#pragma once

#include <array>

#include "server/commands/collection/call.h"

namespace cairn::server {

void run_geoadd(Call& call);
void run_geodist(Call& call);
void run_geohash(Call& call);
void run_geopos(Call& call);
void run_georadius(Call& call);
void run_georadius_ro(Call& call);
void run_georadiusbymember(Call& call);
void run_georadiusbymember_ro(Call& call);
void run_geosearch(Call& call);
void run_geosearchstore(Call& call);

// clang-format off
inline constexpr auto kGeoCommands = std::to_array<CommandSpec>({
    {.name = "GEOADD", .arity = -5, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclGeo | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_geoadd>,
     .key_flags = "RW update",
     .arguments = "key:key [condition=(NX|XX)@6.2.0] [change='CH'@6.2.0] longitude_latitude_member={longitude:double "
                  "latitude:double member}...",
     .summary = "Puts places into a sorted set", .since = "3.2.0"},
    {.name = "GEODIST", .arity = -4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclGeo | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_geodist>,
     .key_flags = "RO access", .arguments = "key:key member1 member2 [unit=(M|KM|FT|MI)]",
     .summary = "Distance between two places", .since = "3.2.0"},
    {.name = "GEOHASH", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclGeo | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_geohash>,
     .key_flags = "RO access", .arguments = "key:key member...", .summary = "Geohashes of places", .since = "3.2.0"},
    {.name = "GEOPOS", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclGeo | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_geopos>,
     .key_flags = "RO access", .arguments = "key:key member...", .summary = "Coordinates of places", .since = "3.2.0"},
    {.name = "GEORADIUS", .arity = -6, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .movable_keys = {MovableKeys::Kind::kStore, 6}, .cost = Cost::kValue,
     .categories = kAclWrite | kAclGeo | kAclSlow,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_georadius>,
     .key_flags = "RO access|OW update|OW update",
     .arguments = "key:key longitude:double latitude:double radius:double unit=(M|KM|FT|MI) [WITHCOORD] [WITHDIST] "
                  "[WITHHASH] [count={COUNT count:int [ANY@6.2.0]}] [order=(ASC|DESC)] [STORE key:key1] [STOREDIST "
                  "key:key2]",
     .summary = "Finds or stores the places around a point", .since = "3.2.0",
     .deprecated = {"6.2.0", "`GEOSEARCH GEOSEARCHSTORE BYRADIUS`"}},
    {.name = "GEORADIUS_RO", .arity = -6, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclGeo | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_georadius_ro>, .key_flags = "RO access",
     .arguments = "key:key longitude:double latitude:double radius:double unit=(M|KM|FT|MI) [WITHCOORD] [WITHDIST] "
                  "[WITHHASH] [count={COUNT count:int [ANY@6.2.0]}] [order=(ASC|DESC)]",
     .summary = "The places around a point", .since = "3.2.10", .deprecated = {"6.2.0", "`GEOSEARCH BYRADIUS`"}},
    {.name = "GEORADIUSBYMEMBER", .arity = -5, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .movable_keys = {MovableKeys::Kind::kStore, 5}, .cost = Cost::kValue,
     .categories = kAclWrite | kAclGeo | kAclSlow,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_georadiusbymember>,
     .key_flags = "RO access|OW update|OW update",
     .arguments = "key:key member radius:double unit=(M|KM|FT|MI) [WITHCOORD] [WITHDIST] [WITHHASH] [count={COUNT "
                  "count:int [ANY]}] [order=(ASC|DESC)] [STORE key:key1] [STOREDIST key:key2]",
     .summary = "Finds or stores the places around a member", .since = "3.2.0",
     .deprecated = {"6.2.0", "`GEOSEARCH GEOSEARCHSTORE BYRADIUS FROMMEMBER`"}},
    {.name = "GEORADIUSBYMEMBER_RO", .arity = -5, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclGeo | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_georadiusbymember_ro>, .key_flags = "RO access",
     .arguments = "key:key member radius:double unit=(M|KM|FT|MI) [WITHCOORD] [WITHDIST] [WITHHASH] [count={COUNT "
                  "count:int [ANY]}] [order=(ASC|DESC)]",
     .summary = "The places around a member", .since = "3.2.10",
     .deprecated = {"6.2.0", "`GEOSEARCH BYRADIUS FROMMEMBER`"}},
    {.name = "GEOSEARCH", .arity = -7, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclGeo | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_geosearch>,
     .key_flags = "RO access",
     .arguments = "key:key area=(around={from=(FROMMEMBER member|FROMLONLAT longitude_latitude={longitude:double "
                  "latitude:double}) by=(circle={BYRADIUS radius:double unit=(M|KM|FT|MI)}|box={BYBOX width:double "
                  "height:double unit=(M|KM|FT|MI)})}|BYPOLYGON polygon={numvertices:int vertex={longitude:double "
                  "latitude:double}...}) [order=(ASC|DESC)] [count={COUNT count:int [ANY]}] [WITHCOORD] [WITHDIST] "
                  "[WITHHASH]",
     .summary = "The places in a circle or a box", .since = "6.2.0"},
    {.name = "GEOSEARCHSTORE", .arity = -8, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 2, .step = 1, .cost = Cost::kValue,
     .categories = kAclWrite | kAclGeo | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_geosearchstore>, .key_flags = "OW update|RO access",
     .arguments = "destination:key source:key1 area=(around={from=(FROMMEMBER member|FROMLONLAT "
                  "longitude_latitude={longitude:double latitude:double}) by=(circle={BYRADIUS radius:double "
                  "unit=(M|KM|FT|MI)}|box={BYBOX width:double height:double unit=(M|KM|FT|MI)})}|BYPOLYGON "
                  "polygon={numvertices:int vertex={longitude:double latitude:double}...}) [order=(ASC|DESC)] "
                  "[count={COUNT count:int [ANY]}] [STOREDIST]",
     .summary = "Stores the places in a circle or a box", .since = "6.2.0"},
});
// clang-format on

}  // namespace cairn::server
