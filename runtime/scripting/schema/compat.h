/* compat.h - what differs between protobuf 3.21 and the versions from 22 on, which stand on Abseil.
 *
 * Newer versions also return names as string views, so callers copy a name before they add to it. */
#ifndef HOLT_SCHEMA_COMPAT_H
#define HOLT_SCHEMA_COMPAT_H

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>

#include <string>
#include <string_view>

namespace gpb = google::protobuf;

#if GOOGLE_PROTOBUF_VERSION >= 4022000

#include <absl/log/globals.h>
#include <utf8_validity.h>

/* The method of an error collector, and the type of its texts. */
#define HOLT__ON_ERROR RecordError
using holt__error_text = absl::string_view;

/* While one lives, libprotobuf logs only what ends the process. */
class holt__log_silencer {
public:
  holt__log_silencer() { absl::SetMinLogLevel(absl::LogSeverityAtLeast::kFatal); }
  ~holt__log_silencer() { absl::SetMinLogLevel(before_); }

private:
  absl::LogSeverityAtLeast before_ = absl::MinLogLevel();
};

inline bool holt__is_utf8(const char *data, size_t len) {
  return utf8_range::IsStructurallyValid({data, len});
}

inline bool holt__is_proto3(const gpb::FileDescriptor *file) {
  gpb::FileDescriptorProto heading;
  file->CopyHeadingTo(&heading);
  return heading.syntax() == "proto3";
}

#else

#define HOLT__ON_ERROR AddError
using holt__error_text = const std::string &;
using holt__log_silencer = gpb::LogSilencer;

inline bool holt__is_utf8(const char *data, size_t len) {
  return gpb::internal::IsStructurallyValidUTF8(data, static_cast<int>(len));
}

inline bool holt__is_proto3(const gpb::FileDescriptor *file) {
  return file->syntax() == gpb::FileDescriptor::SYNTAX_PROTO3;
}

#endif
#endif /* HOLT_SCHEMA_COMPAT_H */
